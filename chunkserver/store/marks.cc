// The methods of Marks that report write progress and possibly outdated replicas to the metaserver.
#include "chunkserver/store/marks.h"

#include <algorithm>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/test_cap.h"
#include "common/proto/marks.pb.h"

namespace shoal {
namespace {

constexpr Duration kTellTimeout = 3s;
constexpr Duration kBetweenMarks = 20ms;  // minimum pause between two MARKS requests
constexpr Duration kSuspectsEvery = 100ms;
const size_t kSuspectsAtOnce = TestCap<size_t>(128);  // most replicas reported per directory in one request

}  // namespace

Marks::Marks(EventLoop& loop, ReplicaStore& store, std::string server_uuid, std::string name)
    : loop_(loop), store_(store), server_uuid_(std::move(server_uuid)), name_(std::move(name)) {
  for (const auto& disk : store.disks()) {
    directories_.push_back({.disk = disk.get()});
    disk->history().OnNews([this] { loop_.Post([this] { Wake(); }); });
  }
}

Marks::~Marks() {
  for (const Directory& directory : directories_) directory.disk->history().OnNews(nullptr);
}

void Marks::Stop() {
  stopping_ = true;
  Wake();
}

void Marks::Wake() {
  news_ = true;
  if (nap_) nap_->Set(true);
}

Task<void> Marks::Nap(Duration duration) {
  if (news_) co_return;
  nap_ = std::make_shared<OneShot<bool>>(loop_);
  auto nap = nap_;
  auto timer = loop_.RunAfter(duration, [nap] { nap->Set(true); });
  OneShot<bool>& shot = *nap;
  co_await shot;
}

Task<void> Marks::Keep(std::shared_ptr<Connection> connection, Duration interval) {
  const uint64_t self = ++keeper_;
  Wake();  // so that an earlier Keep coroutine returns
  for (Directory& directory : directories_) {
    directory.told = {};
    directory.disk->history().suspects().WantAll();
  }
  // After each request that carried news, send one more. Its answer brings the write progress counters that other
  // servers have reported meanwhile.
  bool again = false;
  while (!stopping_ && keeper_ == self && !connection->closed()) {
    news_ = false;
    bool busy = false;
    for (const Directory& directory : directories_) {
      History& history = directory.disk->history();
      if (directory.disk->failed()) continue;
      busy |= history.written() || history.suspects().waiting() > 0;
      if (history.BeginAdvance(interval)) directory.disk->syncs().Push([&history] { (void)history.Advance(); });
    }
    pb::MarksRequest request;
    std::vector<History::Position> positions;
    const bool news = Fill(&request, &positions);
    if (std::exchange(again, news) || news) {
      Payload nothing;
      auto reply =
          co_await CallTyped<pb::MarksResponse>(connection, pb::MARKS, request, std::move(nothing), kTellTimeout);
      if (reply && keeper_ == self) {
        for (size_t i = 0; i < positions.size(); ++i) directories_[i].told = std::move(positions[i]);
        findings_.clear();
        Hear(reply->message);
      }
      if (!reply) LogDebug("the marks could not be told: {}", reply.error().message);
      auto pause = loop_.Sleep(reply || stopping_ ? kBetweenMarks : kSuspectsEvery);
      co_await pause;
    }
    co_await Nap(busy || again ? kSuspectsEvery : interval);
  }
}

bool Marks::Fill(pb::MarksRequest* request, std::vector<History::Position>* positions) {
  request->set_server_uuid(server_uuid_);
  bool moved = false;
  for (const Directory& directory : directories_) {
    Disk& disk = *directory.disk;
    std::ranges::move(disk.history().TakeFindings(), std::back_inserter(findings_));
    const History::Position& position = positions->emplace_back(disk.history().position());
    if (position.disk == 0 || disk.failed()) continue;
    moved |= position != directory.told;
    pb::DiskMark* mark = request->add_disks();
    mark->set_disk(position.disk);
    mark->set_path(disk.path());
    mark->set_mark(position.mark);
    mark->mutable_touched()->Add(position.touched.begin(), position.touched.end());
    mark->set_mount(disk.mount());
    mark->set_started_ns(position.started_ns);
  }
  for (const std::string& finding : findings_) request->add_findings(finding);
  if (Now() - suspects_told_ >= kSuspectsEvery) AddSuspects(request);
  return moved || !findings_.empty() || request->suspects_size() > 0;
}

void Marks::AddSuspects(pb::MarksRequest* request) {
  suspects_told_ = Now();
  if (!store_.inventory_ready()) return;  // the replicas' versions are not known yet
  for (const Directory& directory : directories_) {
    if (directory.disk->failed()) continue;
    for (const auto& [chunk, instance] : directory.disk->history().suspects().Next(kSuspectsAtOnce)) {
      pb::SuspectReplica* suspect = request->add_suspects();
      suspect->set_chunk(chunk.value);
      suspect->set_instance(instance.value);
      suspect->set_version(store_.VersionOf(chunk, instance).value);
    }
  }
}

void Marks::Hear(const pb::MarksResponse& response) {
  WitnessedMarks others;
  for (size_t i = 0; i < std::min(others.marks.size(), static_cast<size_t>(response.others_size())); ++i) {
    const pb::DiskMark& other = response.others(static_cast<int>(i));
    others.marks[i] = {other.disk(), other.mark()};
  }
  bool kept = response.others().empty();
  for (const Directory& directory : directories_) {
    History& history = directory.disk->history();
    for (const pb::SuspectReplica& unwanted : response.unwanted())
      history.suspects().SetUnwanted({ChunkId{unwanted.chunk()}, InstanceId{unwanted.instance()}});
    if (kept || directory.disk->failed() || directory.disk->syncs().overloaded()) continue;
    directory.disk->syncs().Push([&history, others] { history.Witness(others); });
    kept = true;
  }
}

}  // namespace shoal
