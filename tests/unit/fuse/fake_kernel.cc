#include "tests/unit/fuse/fake_kernel.h"

#include <fmt/format.h>

#include <memory>

namespace shoal::fuse {

FakeKernel::FakeKernel(uint64_t seed, KernelTraits traits, bool mapped, std::optional<Step> omitted)
    : random_(seed), traits_(traits), omitted_(omitted) {
  file_.size = KernelFile::SizeBounds{};
  file_.pages.used = true;
  file_.handles = {.all = 1, .read_write = mapped ? 1U : 0U};
}

std::string FakeKernel::Run(int events) {
  std::string fault;
  while (fault.empty() && (events > 0 || !threads_.empty())) {
    if (events > 0 && (threads_.empty() || Below(4) == 0)) --events, BeginEvent();
    else if (!Advance()) return "all threads wait";
    fault = Check();
  }
  if (!fault.empty()) return fault;
  DropPages({0, kCells});
  while (Advance()) {
  }
  if (stored_ != expected_) return "the engine has wrong bytes";
  return size_told_ && size_ < stored_size_ ? "the kernel takes the file for shorter" : "";
}

std::string FakeKernel::RunAppends(int events, bool watches) {
  only_appends_ = true;
  watches_ = watches;
  return Run(events);
}

// Runs one action of one simulated thread. Returns false if no thread can make progress. Newer threads usually go
// first, so that a whole write can happen between two actions of an older thread.
bool FakeKernel::Advance() {
  std::vector<std::list<Thread>::iterator> order;
  for (auto at = threads_.end(); at != threads_.begin();) order.push_back(--at);
  if (Below(4) == 0) std::ranges::shuffle(order, random_);
  for (const auto thread : order) {
    if (!thread->front()()) continue;
    thread->pop_front();
    if (thread->empty()) threads_.erase(thread);
    return true;
  }
  return threads_.size() > order.size();  // a blocked thread that has started a writeback counts as progress
}

void FakeKernel::BeginAppendEvent() {
  const uint64_t event = Below(8);
  if (event < 3) Read(size_ / kPerPage);
  else if (event < 6) ReadEnd();
  else if (event < 7) AppendElsewhere();
  else if (!pending_) BeginChange(Change::Kind::kDirect, true);
}

void FakeKernel::BeginEvent() {
  if (only_appends_) return BeginAppendEvent();
  const uint64_t cell = Below(kCells), event = Below(12);
  if (truncating_) return;
  if (event < 4) Read(cell / kPerPage);
  else if (event < 7) Store(cell);
  else if (event < 8) WriteBack(cell / kPerPage);
  else if (event < 9) ChangeElsewhere();
  else if (!pending_) BeginChange();
}

// Returns a description of a wrong size or cell value in the kernel's cache, or "". A cell that is being written may
// show its new value, or its old one if it was within the file before the write.
std::string FakeKernel::Check() const {
  if (!misread_.empty()) return misread_;
  if (truncating_) return "";
  if (size_ > stored_size_) return "the kernel takes the file for longer";
  for (uint64_t cell = 0; cell < size_; ++cell) {
    const auto page = pages_.find(cell / kPerPage);
    if (page == pages_.end()) continue;
    const int seen = page->second.cells[cell % kPerPage];
    const bool changing = pending_ && pending_->cells.Overlaps({cell, cell + 1});
    const bool right = changing ? seen == pending_->value || (cell < expected_size_ && seen == expected_[cell])
                                : seen == expected_[cell];
    if (right) continue;
    return fmt::format("cell {} reads as {} and not as {}, during a change of kind {}", cell, seen,
                       changing ? pending_->value : expected_[cell],
                       pending_ ? static_cast<int>(pending_->change.kind) : -1);
  }
  return "";
}

// ---- the kernel ----

void FakeKernel::Read(uint64_t page) {
  const Extent cells = {page * kPerPage, (page + 1) * kPerPage};
  const bool locked =
      pending_ && pending_->change.kind == Change::Kind::kCached && CellsOf(pending_->change.extent()).Overlaps(cells);
  if (cells.begin >= size_ || pages_.contains(page) || locked || writing_back_.contains(page)) return;
  if (!reading_.insert(page).second) return;
  const auto answer = std::make_shared<Page>();
  const auto serve = [=, this] {
    file_.FillsPages({Bytes(cells.begin), Bytes(cells.end)});
    file_.pages.may_be_zeroed |= size_ < stored_size_;
    std::copy_n(stored_.begin() + cells.begin, kPerPage, answer->cells.begin());
    return true;
  };
  const auto take = [=, this] {
    pages_[page] = *answer;
    reading_.erase(page);
    return true;
  };
  threads_.push_back({serve, take});
}

// Simulates a read(2) across the end of the file, which takes the cached last page and only later reads the size. The
// mount can't protect a reader that begins before the file has grown here, so the model has no such readers.
void FakeKernel::ReadEnd() {
  struct Reader {
    bool watched = false;
    uint64_t first = 0;
    std::optional<Page> page;
  };
  const auto reader = std::make_shared<Reader>();
  const auto take = [=, this] {
    if (!UpdateAttributes(&reader->watched)) return false;
    reader->first = size_ / kPerPage * kPerPage;
    if (file_.pages.grows && pages_.contains(size_ / kPerPage)) reader->page = pages_[size_ / kPerPage];
    return true;
  };
  const auto copy = [=, this] {
    for (uint64_t at = 0; reader->page && at < kPerPage && reader->first + at < size_; ++at) {
      if (reader->page->cells[at] == 0) misread_ = fmt::format("cell {} reads as padding", reader->first + at);
    }
    watched_readers_ -= reader->watched ? 1 : 0;
    return true;
  };
  threads_.push_back({take, copy});
}

// Simulates the GETATTR with which a read across the end begins, unless the attributes are cached. Sets `*watched` if
// the mount will wait for the reader. Returns false if the answer must wait, as in KernelFiles::Settle.
bool FakeKernel::UpdateAttributes(bool* watched) {
  if (attributes_cached_) return true;
  if (pending_ && size_ < stored_size_ && (!DropPages(pending_->cells) || watched_readers_ > 0)) return false;
  RecordSize(file_, Bytes(stored_size_));
  file_.Reaches(Bytes(stored_size_));
  size_ = stored_size_;
  *watched = watches_ && WatchesEnd(file_, Bytes(size_));
  watched_readers_ += *watched ? 1 : 0;
  attributes_cached_ = !*watched;
  return true;
}

// Simulates a write to one cell through a shared mapping. Does nothing while the kernel's file size is outdated,
// because the real mount corrects that size before it gives a mapping its pages.
void FakeKernel::Store(uint64_t cell) {
  const auto page = pages_.find(cell / kPerPage);
  if (!file_.MayBeMapped() || page == pages_.end() || cell >= size_ || size_ != expected_size_) return;
  if (pending_ && (pending_->cells.Overlaps({cell, cell + 1}) || pending_->change.IsMisplaced())) return;
  page->second.cells[cell % kPerPage] = expected_[cell] = ++values_;
  page->second.dirty = true;
}

// Starts the writeback of a dirty page. As in Linux before 6.16, the page counts as clean as soon as a copy of it is
// queued.
void FakeKernel::WriteBack(uint64_t page) {
  const auto found = pages_.find(page);
  if (found == pages_.end() || !found->second.dirty || !writing_back_.insert(page).second) return;
  found->second.dirty = false;
  ++queued_;
  const uint64_t begin = page * kPerPage, end = std::min(begin + kPerPage, size_);
  const Change change{.kind = Change::Kind::kWriteBack, .offset = Bytes(begin), .length = Bytes(end - begin)};
  const auto spared = std::make_shared<std::vector<Extent>>();
  const auto read = [=, this] {
    --queued_;
    file_.FillsPages(change.extent());
    if (Before(file_, change, traits_).Has(Step::kSpareBypasses) && omitted_ != Step::kSpareBypasses)
      *spared = file_.in_flight.bypasses;
    file_.in_flight.write_backs.push_back(page);
    return true;
  };
  const auto write = [=, this, copy = found->second] {
    for (uint64_t cell = begin; cell < end; ++cell) {
      const auto covers = [cell](Extent bypass) { return CellsOf(bypass).Overlaps({cell, cell + 1}); };
      if (std::ranges::none_of(*spared, covers)) stored_[cell] = copy.cells[cell - begin];
    }
    std::erase(file_.in_flight.write_backs, page);
    writing_back_.erase(page);
    return true;
  };
  threads_.push_back({read, write});
}

// Invalidates the cached pages that contain `cells`, starting the writeback of dirty ones. Returns false if it must
// wait for a page that is being read or is still dirty.
bool FakeKernel::DropPages(Extent cells) {
  for (uint64_t page = cells.begin / kPerPage; page * kPerPage < cells.end; ++page) {
    WriteBack(page);
    if (reading_.contains(page) || (pages_.contains(page) && pages_[page].dirty)) return false;
    pages_.erase(page);
  }
  return true;
}

void FakeKernel::ZeroInPage(uint64_t from, uint64_t to) {
  const auto page = pages_.find(from / kPerPage);
  for (uint64_t cell = from; page != pages_.end() && cell < to && cell / kPerPage == page->first; ++cell)
    page->second.cells[cell % kPerPage] = 0;
}

// Does to the page cache what the kernel does before it sends the pending change to the mount. Returns false if it must
// wait.
bool FakeKernel::Send() {
  const Change& change = pending_->change;
  const Extent cells = CellsOf(change.extent());
  const bool flushes = change.kind == Change::Kind::kDirect ? !traits_.keeps_overwritten : true;
  if (flushes && change.kind != Change::Kind::kCached && !DropPages(cells)) return false;
  if (flushes && !(reading_.empty() && writing_back_.empty())) return false;
  if (change.kind != Change::Kind::kCached) return true;
  if (!traits_.keeps_overwritten) ZeroInPage(size_, cells.begin);
  for (uint64_t cell = cells.begin; cell < cells.end; ++cell) {
    // A page that is overwritten completely enters the cache without being read.
    const bool whole = cell % kPerPage == 0 && cell + kPerPage <= cells.end;
    if (whole || pages_.contains(cell / kPerPage)) pages_[cell / kPerPage].cells[cell % kPerPage] = pending_->value;
  }
  file_.FillsPages(change.extent());
  return true;
}

// Does the kernel's next step after the mount has answered the pending change; returns false if it must wait. After a
// direct write, the kernel updates the file size first and then invalidates pages. After copy_file_range, the order is
// reversed.
bool FakeKernel::TakeAnswer() {
  const Change& change = pending_->change;
  if (!change.outcome) return true;
  attributes_cached_ = false;
  const Extent cells = CellsOf(change.extent());
  if (change.kind == Change::Kind::kTruncate) {
    if (!reading_.empty()) return false;
    pages_.clear();
    size_ = 0;
    return true;
  }
  if (change.kind == Change::Kind::kCopy && !DropPages(cells)) return false;
  if (size_ < cells.end) return size_ = cells.end, true;
  const bool drops =
      change.kind == Change::Kind::kDirect ? !traits_.keeps_overwritten : change.kind != Change::Kind::kCached;
  return !drops || DropPages(cells);
}

// ---- another mount ----

// Simulates another mount that rewrites the file with a random size, after a lease recall has invalidated all cached
// pages here. If the file shrinks, a thread learns the smaller size, and only later zeroes the cached page beyond it.
void FakeKernel::ChangeElsewhere() {
  if (!threads_.empty() || !DropPages({0, kCells}) || !threads_.empty()) return;
  const uint64_t size = Below(kCells);
  for (uint64_t cell = 0; cell < kCells; ++cell) stored_[cell] = expected_[cell] = cell < size ? ++values_ : 0;
  stored_size_ = expected_size_ = size;
  size_told_ = size <= size_;
  if (size >= size_) return;
  size_ = size;
  file_.size->lowered = may_zero_ = true;
  threads_.push_back({[this, size] {
    ZeroInPage(size, kCells);
    may_zero_ = false;
    return true;
  }});
}

// Simulates another mount that appends a cell, after a lease recall has invalidated the pages and attributes here.
void FakeKernel::AppendElsewhere() {
  threads_.push_back({[this] {
    if (pending_ || !DropPages({0, kCells}) || watched_readers_ > 0) return false;
    attributes_cached_ = size_told_ = false;
    if (stored_size_ == kCells) return true;
    stored_[stored_size_] = expected_[stored_size_] = ++values_;
    expected_size_ = ++stored_size_;
    return true;
  }});
}

// ---- the mount ----

void FakeKernel::BeginChange() {
  using enum Change::Kind;
  constexpr std::array kKinds = {kCached, kCached, kDirect, kDirect, kDirect, kZero, kCopy, kTruncate};
  const Change::Kind kind = kKinds[Below(kKinds.size())];
  BeginChange(kind, (kind == kCached || kind == kDirect) && Below(3) == 0);
}

void FakeKernel::BeginChange(Change::Kind kind, bool append) {
  using enum Change::Kind;
  const uint64_t length = 1 + Below(5), offset = append ? size_ : Below(kCells), place = append ? stored_size_ : offset;
  if (place + length > kCells || (kind == kZero && offset + length > size_)) return;
  // While a notification is raising the kernel's file size, the model can't tell which offset the kernel would use, so
  // it starts only truncations.
  if (kind != kTruncate && !file_.in_flight.stores.empty()) return;
  const Change change{.kind = kind,
                      .offset = Bytes(offset),
                      .length = Bytes(length),
                      .append = append,
                      .extends = place + length > stored_size_,
                      .keeps_size = kind == kZero};
  pending_ = {change, kind == kTruncate ? Extent{0, kCells} : Extent{place, place + length},
              kind == kZero || kind == kTruncate ? 0 : ++values_};
  truncating_ = kind == kTruncate;
  Thread thread = {[this] { return Send(); }};
  AddSteps(&thread, true);
  thread.emplace_back([this] { return Execute(); });
  AddSteps(&thread, false);
  thread.emplace_back([this] { return file_.in_flight.bypasses.clear(), TakeAnswer(); });
  thread.emplace_back([this] {
    if (!TakeAnswer()) return false;
    if (pending_->change.outcome) {
      std::fill(expected_.begin() + pending_->cells.begin, expected_.begin() + pending_->cells.end, pending_->value);
      expected_size_ = stored_size_;
      size_told_ |= pending_->change.append || truncating_;
    }
    pending_.reset();
    truncating_ = false;
    return true;
  });
  threads_.push_back(std::move(thread));
}

// Appends to `thread` the steps that the mount runs before or after a change, as FileChange::Begin and
// FileChange::Finish do.
void FakeKernel::AddSteps(Thread* thread, bool before) {
  for (const Step step : kStepOrder) {
    const auto needed = std::make_shared<bool>();
    const auto drop = std::make_shared<std::pair<Extent, uint64_t>>();
    thread->emplace_back([=, this] {
      const Change& change = pending_->change;
      const std::optional<Extent> bypass = BypassOf(change);
      if (!before || step == Step::kAwaitWriteBacks)
        file_.in_flight.bypasses = bypass ? std::vector{*bypass} : std::vector<Extent>();
      *needed = (before ? Before : After)(file_, change, traits_).Has(step) && step != omitted_;
      *drop = {RangeToDrop(file_, change), file_.pages.fills};
      return true;
    });
    thread->emplace_back(
        [=, this] { return !*needed || (step == Step::kDrop ? DropPages(CellsOf(drop->first)) : RunStep(step)); });
    if (step != Step::kDrop) continue;
    thread->emplace_back([=, this] {
      if (*needed && (queued_ > 0 || watched_readers_ > 0)) return false;
      if (*needed) RecordDrop(file_, drop->first, drop->second);
      return true;
    });
  }
}

bool FakeKernel::RunStep(Step step) {
  switch (step) {
    case Step::kAwaitStores: return file_.in_flight.stores.empty();
    case Step::kAwaitWriteBacks: return file_.in_flight.write_backs.empty();
    case Step::kUndoZeroing: return file_.size->lowered = false, !may_zero_ && DropPages({0, kCells});
    case Step::kDropMisplaced: return DropPages({0, kCells});
    case Step::kDropZeroed:
      if (!DropPages({0, kCells})) return false;
      file_.pages.may_be_zeroed = false;
      size_ = stored_size_;
      return true;
    case Step::kRaise:
      file_.in_flight.stores.emplace_back();
      threads_.push_front({[this, size = stored_size_] {
        size_ = std::max(size_, size);
        file_.in_flight.stores.pop_back();
        return true;
      }});
      return true;
    default: return true;
  }
}

// Applies the pending change to the stored file. One direct write in five fails instead, and changes nothing.
bool FakeKernel::Execute() {
  Change& change = pending_->change;
  const Extent cells = pending_->cells;
  if (change.kind == Change::Kind::kDirect && Below(5) == 0) return true;
  std::fill(stored_.begin() + cells.begin, stored_.begin() + cells.end, pending_->value);
  stored_size_ = truncating_ ? 0 : std::max(stored_size_, cells.end);
  change.outcome = {{Bytes(cells.begin), Bytes(cells.end)}, cells.end >= stored_size_};
  RecordOutcome(file_, change);
  return true;
}

}  // namespace shoal::fuse
