#include "client/cache/metadata_prefetcher.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <bit>
#include <utility>

#include "client/cache/known_listing.h"
#include "common/base/limits.h"
#include "common/proto/lease.pb.h"

namespace shoal::client {
namespace {

// Limits on the entries and the bytes in one prefetched page of a listing. 256 KiB take 0.2 s on a 10 Mbit/s link.
constexpr uint32_t kListed = 2000, kListedBytes = 256 << 10;
// kFirstWindow listings are prefetched when a program begins to walk a tree. At most kUnderWay prefetches are in
// flight.
constexpr size_t kFirstWindow = 2, kUnderWay = 32;
constexpr size_t kMaxUnread = 20'000;  // limit on prefetched entries that no program has read yet
// Prefetching of listings stops once the client has more leases than this. The limit exceeds the number of leases that
// the client keeps for inodes which the kernel has forgotten (Engine::Forgotten), so those alone can't stop it.
constexpr size_t kMaxLeases = 150'000;
constexpr size_t kMaxBelow = 4096;
constexpr size_t kMaxDirectories = 10'000;  // most directories whose lookups are counted; then the counts are reset
constexpr Duration kInARow = 2s;  // lookups, listings or reads that are less than this apart count as one series
// Prefetching of data locations stops when this many files (some 60 MB) have them cached but were not opened.
constexpr size_t kMaxUnopened = 100'000;
// When reading a file starts a prefetch of data locations, the prefetch also covers this many following files, even in
// other directories.
constexpr size_t kLocatedBeyond = 64;
// After this many lookups in a directory, expect its other names to be looked up too, and fetch them in bulk.
constexpr uint32_t kManyListed = 8;
// A directory is listed whole to save lookups only if it has at most kMostListedAtOnce names, and at least one name in
// kListedPerLookUp has been looked up already.
constexpr uint64_t kListedPerLookUp = 100, kMostListedAtOnce = 100'000;
// Exclusive leases slow down other clients, so request them only after kManyRemovals removals in a row, which suggests
// that a whole tree is being removed. Retry at least every kLongestPause removals.
constexpr uint32_t kManyRemovals = 8, kLongestPause = 256;
// Removals that are less than this apart count as one series. It is long because this class sees only the removals that
// wait for the metaserver, and most don't.
constexpr Duration kRemovalsInARow = 5s;
constexpr size_t kAlone = 4096, kMaxSearched = 50'000;

bool LacksAttr(const DirEntry& entry) { return !entry.attr.inode; }

pb::ReadDirRequest LargePageOf(InodeId directory) {
  pb::ReadDirRequest request;
  request.set_inode(directory.value);
  request.set_max_entries(kListed);
  request.set_max_bytes(kListedBytes);
  request.set_with_attr(true);
  return request;
}

}  // namespace

// ---- listings ----

Task<Result<DirPage>> MetadataPrefetcher::Read(const Cred& cred, pb::ReadDirRequest request) {
  const InodeId directory(request.inode());
  // Don't use prefetched pages after a long silence from the metaserver, as after a suspend: the leases may have
  // expired.
  const bool begins = request.cookie() == 0 && WalksAhead() && !core_.session.Silent();
  if (begins && pages_.contains(directory)) {
    std::optional<DirPage> page = co_await Take(cred, directory);
    Continue(cred);
    if (page) co_return std::move(*page);
  }
  if (begins) {
    MakeRoom();
    if (GoesDown(directory)) Continue(cred);
  }
  request.set_complete(AreLookedUp());
  request.set_may_read(WantsLocations());
  Result<DirPage> page = co_await Ask(cred, request);
  if (page && request.with_attr() && !core_.IsVirtual(directory)) listings_.Add(directory, request.cookie(), *page);
  if (begins && page && page->end) {
    NoteBelow(*page);
    Continue(cred);
  }
  co_return page;
}

Task<Result<DirPage>> MetadataPrefetcher::Ask(const Cred& cred, pb::ReadDirRequest request) {
  if (leases_.HasCaches()) {
    std::optional<DirPage> known = ListKnown(core_, cred, request);
    const auto unlocated = [&](const DirEntry& entry) { return LacksLocation({entry.inode, entry.type}); };
    if (known && !(request.may_read() && std::ranges::any_of(known->entries, unlocated))) co_return std::move(*known);
  }
  const InodeId directory(request.inode());
  const uint64_t since = core_.leases.Now();
  Result<pb::ReadDirResponse> response =
      co_await core_.session.Call<pb::ReadDirResponse>(pb::READ_DIR, request, cred, CallKind::kRead);
  if (!response) co_return Fail(std::move(response).error());
  DirPage page;
  page.end = response->end();
  page.parent = InodeId(response->parent());
  page.entries.reserve(static_cast<size_t>(response->entries_size()));
  for (pb::DirEntry& from : *response->mutable_entries()) {
    DirEntry& entry = page.entries.emplace_back();
    entry.name = std::move(*from.mutable_name());
    entry.cookie = from.cookie();
    entry.inode = InodeId(from.inode());
    entry.type = from.type();
    if (from.has_attr()) entry.attr = core_.Seen(from.attr(), since);
    if (entry.attr.leased && from.extents_size() > 0) KeepLocation(from);
  }
  if (request.with_attr()) core_.leases.LearnPage(directory, request.cookie(), page, since);
  co_return page;
}

// Returns the directory's prefetched listing, with current attributes. Returns nothing if the prefetch failed or is
// outdated, so that the caller must ask the metaserver.
Task<std::optional<DirPage>> MetadataPrefetcher::Take(const Cred& cred, InodeId directory) {
  const PagePtr page = pages_.at(directory);
  while (!page->arrived) co_await arrived_.Wait();
  Step();
  const auto there = pages_.find(directory);
  if (there != pages_.end() && there->second == page) pages_.erase(there);
  const Attr* attr = core_.leases.Find(directory);
  const bool may_read = attr && MayAccess(*attr, core_.session.Acting(cred), R_OK);
  if (!page->listing || !may_read || !core_.leases.UnchangedSince(directory, page->since)) co_return std::nullopt;
  // The names are still valid. Replace the attributes by those now cached, or by none if the lease is gone.
  DirPage now = *page->listing;
  for (DirEntry& entry : now.entries) {
    const Attr* known = core_.leases.Find(entry.inode);
    const StatePtr state = known ? core_.Find(entry.inode) : nullptr;
    entry.attr = Attr();
    if (known) entry.attr = state ? WithLocal(*state, *known) : *known;
  }
  co_return now;
}

void MetadataPrefetcher::Begin(const Cred& cred, InodeId directory) {
  auto page = std::make_shared<Page>();
  page->since = core_.leases.Now();
  page->complete = AreLookedUp();
  pages_[directory] = page;
  ++under_way_;
  core_.tasks.Spawn(Fetch(cred, directory, std::move(page)));
}

Task<void> MetadataPrefetcher::Fetch(Cred cred, InodeId directory, PagePtr page) {
  co_await core_.loop.Yield();  // let the request that a program waits for go out first
  pb::ReadDirRequest request = LargePageOf(directory);
  request.set_complete(page->complete);
  request.set_may_read(WantsLocations());
  Result<DirPage> listing = co_await Ask(cred, std::move(request));
  --under_way_;
  page->arrived = true;
  const bool whole = listing && listing->end;
  if (listing) listings_.Add(directory, 0, *listing);
  if (whole) NoteBelow(*listing);
  if (whole) page->listing = std::move(*listing);
  arrived_.WakeAll();
  if (listing) Continue(cred);
}

// ---- walks ----

// Returns whether programs have recently looked up names, and so want attributes too. Only then should listings include
// attributes that other clients are changing, since that recalls their leases.
bool MetadataPrefetcher::AreLookedUp() const { return Core::Now() - last_look_up_ < kInARow; }

void MetadataPrefetcher::Step() {
  const SteadyTime now = Core::Now();
  window_ = now < walks_until_ ? std::min(2 * window_, kUnderWay) : kFirstWindow;
  left_ = window_;
  walks_until_ = now + kInARow;
}

// Notes that a program has accessed `directory`. Returns true if it appeared in an earlier listing, which counts as a
// step of a tree walk.
bool MetadataPrefetcher::GoesDown(InodeId directory) {
  if (std::erase(below_, directory) == 0) return false;
  Step();
  return true;
}

void MetadataPrefetcher::NoteBelow(const DirPage& page) {
  std::vector<InodeId> directories;
  for (const DirEntry& entry : page.entries) {
    if (S_ISDIR(entry.type) && !pages_.contains(entry.inode)) directories.push_back(entry.inode);
  }
  below_.insert(below_.begin(), directories.begin(), directories.end());
  if (below_.size() > kMaxBelow) below_.resize(kMaxBelow);
}

bool MetadataPrefetcher::IsFull() const {
  size_t entries = 0;
  for (const auto& [directory, page] : pages_) entries += 1 + (page->listing ? page->listing->entries.size() : 0);
  return entries > kMaxUnread || core_.leases.held().size() > kMaxLeases;
}

// If too many unread listings or leases have accumulated, discards the prefetched listings that have arrived, so that
// prefetching can resume.
void MetadataPrefetcher::MakeRoom() {
  if (IsFull()) std::erase_if(pages_, [](const auto& one) { return one.second->arrived; });
}

// Starts prefetching the next directories of a tree walk. Skips those on which this client has no lease, since the
// answer could not be cached.
void MetadataPrefetcher::Continue(const Cred& cred) {
  if (Core::Now() > walks_until_ || !WalksAhead() || below_.empty() || IsFull()) return;
  while (left_ > 0 && !below_.empty() && under_way_ < kUnderWay) {
    const InodeId next = below_.front();
    below_.pop_front();
    const Attr* known = core_.leases.Find(next);
    if (!known || known->nlink == 0 || pages_.contains(next)) continue;
    --left_;
    Begin(cred, next);
  }
}

// Recommends listing the whole directory only at power-of-two counts of lookups in it. So listing backs off where it
// does not help, as when other clients keep changing the directory.
bool MetadataPrefetcher::LooksUp(const Cred& cred, InodeId directory) {
  if (!core_.leases.Find(directory) || core_.stopping) return false;
  if (look_ups_.size() > kMaxDirectories) look_ups_.clear();
  LookUps& so_far = look_ups_[directory];
  if (Core::Now() - std::exchange(so_far.last, Core::Now()) > kInARow && !IsUseful()) so_far.count = 0;
  const uint32_t count = ++so_far.count;
  if (IsUseful()) LooksUpFar(cred, directory, count);
  if (count < kManyListed || !std::has_single_bit(count) || core_.IsVirtual(directory)) return false;
  const LeaseBook::Held& held = core_.leases.held().at(directory);
  const bool is_on_its_way = IsUseful() && held.entries <= kListed;
  return held.entries > 0 && held.entries <= std::min(count * kListedPerLookUp, kMostListedAtOnce) && !is_on_its_way &&
         !IsFull();
}

// If the directory's names were cached before this call, the program must be looking them up for their attributes. So a
// page that lacks some attributes is requested again. That happens in the background, so that the program does not wait
// for other clients to return their leases.
Task<void> MetadataPrefetcher::ListAll(const Cred& cred, InodeId directory) {
  const uint64_t since = core_.leases.Now();
  const bool names_known = core_.leases.held().at(directory).complete;
  pb::ReadDirRequest request = LargePageOf(directory);
  while (core_.leases.UnchangedSince(directory, since)) {
    request.set_may_read(WantsLocations());
    const Result<DirPage> page = co_await Ask(cred, request);
    if (!page) break;
    listings_.Add(directory, request.cookie(), *page);
    if (names_known && std::ranges::any_of(page->entries, LacksAttr) && !core_.stopping)
      core_.tasks.Spawn(Complete(cred, request));
    if (page->end || page->entries.empty()) break;
    request.set_cookie(page->entries.back().cookie);
  }
  removals_ = std::min(removals_, kManyRemovals - 1);
}

// Handles a lookup when the round trip to the metaserver is long. Prefetches the first page of the directory's listing
// at the 2nd, 4th, 8th... lookup in it (`count`), or at once if the directory appeared in an earlier listing.
void MetadataPrefetcher::LooksUpFar(const Cred& cred, InodeId directory, uint32_t count) {
  last_look_up_ = Core::Now();
  if (!GoesDown(directory) && (count < 2 || !std::has_single_bit(count))) return;
  MakeRoom();
  const auto there = pages_.find(directory);
  const bool told_all = there != pages_.end() && (there->second->complete || !there->second->arrived);
  if (!told_all && !IsFull()) Begin(cred, directory);
  Continue(cred);
}

Task<void> MetadataPrefetcher::Complete(Cred cred, pb::ReadDirRequest request) {
  request.set_complete(true);
  Result<DirPage> cached = co_await Ask(cred, std::move(request));
}

// ---- locations ----

// A single read predicts nothing, so prefetching starts only when two files are read in quick succession.
void MetadataPrefetcher::Reads(const Cred& cred, InodeId file) {
  const SteadyTime now = Core::Now();
  if (now - std::exchange(last_read_, now) < kInARow) reads_until_ = now + kInARow;
  if (unopened_ > 0) --unopened_;
  if (!Locate(cred, file)) return;
  for (const InodeId next : listings_.After(file, kLocatedBeyond)) Locate(cred, next);
}

bool MetadataPrefetcher::WantsLocations() {
  const SteadyTime now = Core::Now();
  if (now - counted_since_ > LeaseBook::kLocatedAhead) {
    counted_since_ = now;
    unopened_ = 0;
  }
  return now < reads_until_ && unopened_ < kMaxUnopened && !core_.stopping;
}

bool MetadataPrefetcher::LacksLocation(const Listings::Entry& entry) const {
  if (!S_ISREG(entry.type) || core_.Find(entry.inode)) return false;
  const Attr* known = core_.leases.Find(entry.inode);
  return !known || (known->size > 0 && known->size <= kWholeFileBytes && !core_.leases.HasLocations(entry.inode));
}

// Gets the data locations by repeating READ_DIR for the batch of entries that contains `file`.
bool MetadataPrefetcher::Locate(const Cred& cred, InodeId file) {
  if (!WantsLocations() || locating_ >= kUnderWay) return false;
  const Listings::Place place = listings_.Find(file);
  if (!place.entry) return false;
  // Recalling exclusive leases disturbs the client that has them. So ask for that only if `file` itself was listed
  // while another client had its exclusive lease, and only once per batch.
  const bool recalls = place.entry->withheld && !place.batch->complete;
  const bool lately = place.batch->asked != SteadyTime() && Core::Now() - place.batch->asked < LeaseBook::kLocatedAhead;
  if (lately && !recalls) return false;
  place.batch->asked = Core::Now();
  place.batch->complete |= recalls;
  if (recalls) last_look_up_ = Core::Now();
  const auto lacks = [&](const Listings::Entry& entry) { return LacksLocation(entry); };
  if (std::ranges::none_of(place.entries, lacks)) return false;
  pb::ReadDirRequest request = LargePageOf(place.directory);
  request.set_cookie(place.batch->cookie);
  request.set_max_entries(kLocatedAtOnce);
  request.set_complete(recalls);
  request.set_may_read(true);
  ++locating_;
  core_.tasks.Spawn(AskForLocations(cred, std::move(request)));
  return true;
}

Task<void> MetadataPrefetcher::AskForLocations(Cred cred, pb::ReadDirRequest request) {
  co_await core_.loop.Yield();  // let the request that a program waits for go out first
  (void)co_await Ask(cred, std::move(request));
  --locating_;
}

// Caches the data locations that came with a directory entry. Requires that this client has held the file's lease, and
// has not changed the file, since it sent the request. Skips a file that this client is already using.
void MetadataPrefetcher::KeepLocation(const pb::DirEntry& entry) {
  const InodeId inode(entry.inode());
  if (core_.Find(inode) || core_.leases.HasLocations(inode)) return;
  const StatePtr state = core_.State(inode);
  for (const pb::Extent& extent : entry.extents()) locator_.Put(*state, extent);
  core_.DropIfUnused(state);  // destroying the unused state saves its locations in the cache, for the next open
  core_.leases.KeepLocationsLonger(inode);
  ++unopened_;
}

// ---- removals ----

void MetadataPrefetcher::Removes(const Cred& cred, pb::Method method, InodeId directory) {
  if (core_.stopping) return;
  const SteadyTime now = Core::Now();
  const bool in_a_row = now - std::exchange(last_removal_, now) < kRemovalsInARow;
  removals_ = in_a_row ? removals_ + 1 : 1;
  if (!in_a_row) emptied_ = {};
  if (method == pb::RMDIR) emptied_ = directory;
  // If round trips are short, exclusive leases help less. Then request them only when the count of removals is a power
  // of two or a multiple of kLongestPause, so that useless attempts become rare.
  const bool due = IsUseful() || std::has_single_bit(removals_) || removals_ % kLongestPause == 0;
  if (removals_ >= kManyRemovals && due && !taking_) core_.tasks.Spawn(TakeAlone(cred, directory));
}

// Returns the cached inodes on which this client has only a shared lease, breadth-first from `directory` and from the
// parent of the latest RMDIR (emptied_). Descends only if directories are being removed or round trips are long.
std::vector<InodeId> MetadataPrefetcher::FindShared(InodeId directory) const {
  std::vector<InodeId> found, directories = {directory};
  if (emptied_ && emptied_ != directory) directories.push_back(emptied_);
  size_t searched = 0;
  for (size_t i = 0; i < directories.size(); ++i) {
    const auto held = core_.leases.held().find(directories[i]);
    if (held == core_.leases.held().end()) continue;
    for (const auto& [name, inode] : held->second.names) {
      if (found.size() == kAlone || ++searched > kMaxSearched) return found;
      const Attr* known = core_.leases.Find(inode);
      if (!known) continue;
      if (core_.leases.ModeOf(inode) == LeaseMode::kShared) found.push_back(inode);
      if (S_ISDIR(known->mode) && inode != directory && (emptied_ || IsUseful())) directories.push_back(inode);
    }
  }
  return found;
}

Task<void> MetadataPrefetcher::TakeAlone(Cred cred, InodeId directory) {
  pb::AcquireLeaseRequest request;
  request.set_inode(directory.value);
  for (InodeId inode : FindShared(directory)) request.add_alone(inode.value);
  if (request.alone_size() == 0) co_return;
  const uint64_t since = core_.leases.Now();
  taking_ = true;
  Result<pb::AcquireLeaseResponse> response =
      co_await core_.session.Call<pb::AcquireLeaseResponse>(pb::ACQUIRE_LEASE, request, cred, CallKind::kRead);
  taking_ = false;
  if (!response) co_return;
  (void)core_.Seen(response->attr(), since);
  for (uint64_t inode : response->alone()) core_.leases.Raise(InodeId(inode), since);
  if (2 * response->alone_size() > request.alone_size()) removals_ = std::min(removals_, kManyRemovals - 1);
}

}  // namespace shoal::client
