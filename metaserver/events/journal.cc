#include "metaserver/events/journal.h"

#include <algorithm>
#include <ranges>

#include "common/base/log.h"
#include "common/base/test_cap.h"
#include "common/proto/events.pb.h"
#include "metaserver/events/journal_file.h"

namespace shoal::meta {
namespace {

const size_t kMaxEvents = TestCap<size_t>(20'000, 100), kMaxChunkEvents = TestCap<size_t>(100'000, 100);
constexpr uint64_t kMaxFileBytes = 4 << 20, kMaxChunkFileBytes = 16 << 20;  // twice that with the older half
constexpr Duration kWriteAfter = 100ms;
// Left out at each start: more than a kill can take, so that no number is given twice.
constexpr uint64_t kNumberStep = 1000;
const size_t kSelectedAtOnce = TestCap<size_t>(4096, 20);
constexpr size_t kMaxText = 1000;
const size_t kMaxChunkLines = TestCap<size_t>(1000, 100);
constexpr Duration kChunkLinesEvery = 10s;

LogLevel LevelOf(EventSeverity severity) {
  constexpr LogLevel kLevels[] = {LogLevel::kDebug, LogLevel::kInfo, LogLevel::kWarning, LogLevel::kError};
  return kLevels[static_cast<int>(severity)];
}

}  // namespace

Journal::Journal(EventLoop& loop, Files& files, std::string dir, std::function<int64_t()> now_ns)
    : loop_(loop), now_ns_(std::move(now_ns)), noted_(loop), writer_(std::make_unique<WorkQueue>("events")) {
  cluster_.limit = kMaxEvents;
  cluster_.file = std::make_unique<JournalFile>(files, dir + "/events", kMaxFileBytes);
  chunks_.limit = kMaxChunkEvents;
  chunks_.file = std::make_unique<JournalFile>(files, dir + "/events.chunks", kMaxChunkFileBytes);
}

Journal::~Journal() { Stop(); }

void Journal::Open() {
  for (Track* track : {&cluster_, &chunks_}) {
    for (EventPtr& event : track->file->Load()) Keep(*track, std::move(event));
    if (!track->events.empty()) track->written = track->events.back()->number();
    last_ = std::max(last_, track->written);
    if (track->file->was_rotated()) dropped_ns_ = std::max(dropped_ns_, track->events.front()->time_ns());
  }
  if (last_ > 0) last_ = (last_ / kNumberStep + 1) * kNumberStep;
}

void Journal::Stop() {
  if (!writer_) return;
  std::unique_ptr<WorkQueue> writer;
  loop_.Sync([&] {
    timer_.reset();
    noted_.WakeAll();
    Write();
    writer = std::move(writer_);  // on the loop, so that no later event starts a timer
  });
  writer->Finish();
}

// The repair of a server would write three lines for each of its replicas.
void Journal::Log(const EventKindInfo& info, const std::string& text) {
  LogLevel level = LevelOf(info.severity);
  if (info.of_chunk && level == LogLevel::kInfo) {
    const auto now = std::chrono::steady_clock::now();
    if (now >= lines_until_) {
      lines_until_ = now + kChunkLinesEvery;
      chunk_lines_ = 0;
    }
    if (++chunk_lines_ > kMaxChunkLines) level = LogLevel::kDebug;
    if (chunk_lines_ == kMaxChunkLines + 1)
      LogInfo("some events of single chunks are too many for the log: see `shoal events --all`");
  }
  if (LogEnabled(level)) LogLine(level, text);
}

uint64_t Journal::Note(Event event) {
  const EventKindInfo& info = InfoOf(event.kind);
  const std::string by = event.by.host.empty() ? "" : "; by " + event.by.Text();
  Log(info, event.text + by);
  if (event.text.size() > kMaxText) event.text.resize(kMaxText);
  event.text += by;
  if (uint64_t same = SaidBefore(info, event)) return same;
  auto record = std::make_shared<pb::Event>();
  record->set_number(++last_);
  record->set_time_ns(now_ns_());
  record->set_kind(info.name.data(), info.name.size());
  record->set_severity(static_cast<pb::Severity>(info.severity));
  record->set_text(std::move(event.text));
  record->set_chunk(event.chunk.value);
  record->set_inode(event.inode.value);
  record->set_server(event.server.value);
  record->set_session(event.session.value);
  record->set_cause(event.cause);
  if (!by.empty()) {
    record->mutable_by()->set_key(event.by.key);
    record->mutable_by()->set_host(event.by.host);
    record->mutable_by()->set_user(event.by.user);
  }
  Keep(info.of_chunk ? chunks_ : cluster_, std::move(record));
  noted_.WakeAll();
  WriteSoon();
  return last_;
}

void Journal::Take(pb::Event event) {
  const EventKindInfo* info = FindEventKind(event.kind());  // null: of a later version
  last_ = event.number();
  Keep((info ? info->of_chunk : event.chunk() != 0) ? chunks_ : cluster_,
       std::make_shared<pb::Event>(std::move(event)));
  WriteSoon();
}

void Journal::Clear() {
  for (Track* track : {&cluster_, &chunks_}) {
    track->events.clear();
    track->written = 0;
    Write([file = track->file.get()] { file->Clear(); });
  }
  about_chunk_.clear();
  about_server_.clear();
  last_ = 0;
}

// Something that fails again and again is one event. Each start is its own, as nothing else shows a crash.
uint64_t Journal::SaidBefore(const EventKindInfo& info, const Event& event) const {
  if (event.kind == EventKind::kStarted) return 0;
  uint64_t number = event.chunk ? About(event.chunk) : event.server ? About(event.server) : 0;
  EventPtr before = number ? Find(number) : cluster_.events.empty() ? nullptr : cluster_.events.back();
  return before && before->kind() == info.name && before->text() == event.text ? before->number() : 0;
}

void Journal::Keep(Track& track, EventPtr event) {
  if (track.events.size() >= track.limit) {
    const pb::Event& old = *track.events.front();
    auto about = about_chunk_.find(old.chunk());
    if (about != about_chunk_.end() && about->second == old.number()) about_chunk_.erase(about);
    dropped_ns_ = std::max(dropped_ns_, old.time_ns());
    track.events.pop_front();
  }
  Index(*event);
  track.events.push_back(std::move(event));
}

void Journal::Index(const pb::Event& event) {
  if (event.chunk()) {
    about_chunk_[event.chunk()] = event.number();
  } else if (event.server()) {
    about_server_[event.server()] = event.number();
  }
}

uint64_t Journal::About(ChunkId chunk) const {
  auto it = about_chunk_.find(chunk.value);
  return it == about_chunk_.end() ? 0 : it->second;
}

uint64_t Journal::About(ServerId server) const {
  auto it = about_server_.find(server.value);
  return it == about_server_.end() ? 0 : it->second;
}

// ---- reading ----

namespace {
auto FirstAfter(const std::deque<Journal::EventPtr>& events, uint64_t after) {
  // No more can follow than there are numbers, and most searches are for recent events.
  const uint64_t newest = events.empty() ? 0 : events.back()->number();
  const auto later = static_cast<ptrdiff_t>(std::min<uint64_t>(events.size(), newest - std::min(newest, after)));
  return std::ranges::upper_bound(events.end() - later, events.end(), after, {},
                                  [](const Journal::EventPtr& e) { return e->number(); });
}
}  // namespace

std::vector<Journal::EventPtr> Journal::After(uint64_t after) const {
  std::vector<EventPtr> found;
  auto by_number = [](const EventPtr& a, const EventPtr& b) { return a->number() < b->number(); };
  std::merge(FirstAfter(cluster_.events, after), cluster_.events.end(), FirstAfter(chunks_.events, after),
             chunks_.events.end(), std::back_inserter(found), by_number);
  return found;
}

Task<std::vector<Journal::EventPtr>> Journal::Select(uint64_t after, From from, size_t most,
                                                     FunctionRef<bool(const pb::Event&)> wanted) const {
  const bool oldest = from == From::kOldest;
  std::vector<EventPtr> found;
  for (uint64_t until = last_; after < until;) {
    std::ranges::subrange cluster(FirstAfter(cluster_.events, after), FirstAfter(cluster_.events, until));
    std::ranges::subrange chunks(FirstAfter(chunks_.events, after), FirstAfter(chunks_.events, until));
    for (size_t n = 0; n < kSelectedAtOnce; ++n) {
      if (found.size() >= most || (cluster.empty() && chunks.empty())) co_return found;
      const bool of_cluster =
          chunks.empty() || (!cluster.empty() && (oldest ? cluster.front()->number() < chunks.front()->number()
                                                         : cluster.back()->number() > chunks.back()->number()));
      auto& left = of_cluster ? cluster : chunks;
      const EventPtr& event = oldest ? left.front() : left.back();
      if (wanted(*event)) found.push_back(event);
      if (oldest) {
        after = event->number();
        left.advance(1);
      } else {
        until = event->number() - 1;
        left = {left.begin(), left.end() - 1};
      }
    }
    co_await loop_.Yield();
  }
  co_return found;
}

Journal::EventPtr Journal::Newest() const {
  EventPtr newest;
  for (const Track* track : {&cluster_, &chunks_}) {
    if (!track->events.empty() && (!newest || newest->number() < track->events.back()->number()))
      newest = track->events.back();
  }
  return newest;
}

Journal::EventPtr Journal::Find(uint64_t number) const {
  for (const Track* track : {&cluster_, &chunks_}) {
    auto it = FirstAfter(track->events, number - 1);
    if (number && it != track->events.end() && (*it)->number() == number) return *it;
  }
  return nullptr;
}

// ---- writing ----

void Journal::WriteSoon() {
  if (timer_ || !writer_) return;
  timer_ = loop_.RunAfter(kWriteAfter, [this] {
    timer_.reset();
    // A slow disk: later, and what memory has no more by then is left out.
    if (*writing_) return WriteSoon();
    Write();
  });
}

void Journal::Write() {
  for (Track* track : {&cluster_, &chunks_}) {
    auto first = FirstAfter(track->events, track->written);
    if (first == track->events.cend()) continue;
    std::vector<EventPtr> events(first, track->events.cend());
    track->written = events.back()->number();
    *writing_ = true;
    writer_->Push([file = track->file.get(), events = std::move(events)] { file->Append(events); });
  }
  if (*writing_) writer_->Push([writing = writing_] { *writing = false; });
}

}  // namespace shoal::meta
