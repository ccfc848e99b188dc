#include "metaserver/events/top.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <ranges>

#include "common/base/clock.h"
#include "common/base/test_cap.h"
#include "common/proto/control.pb.h"
#include "common/proto/events.pb.h"
#include "metaserver/events/journal.h"
#include "metaserver/events/paths.h"
#include "metaserver/txn/driver.h"
#include "metaserver/txn/session_table.h"

namespace shoal::meta {
namespace {

constexpr Duration kWindow = 5s;
constexpr Duration kKeepEvery = 30s;
const size_t kShown = TestCap<size_t>(20, 6);  // of each sort
const size_t kMountsAtOnce = TestCap<size_t>(1000, 20);
constexpr Duration kNamesFor = 60s;
constexpr size_t kMostUsers = 10'000;                // in one window
const size_t kMaxStrangers = TestCap<size_t>(1000);  // names of clients beyond those that have a session

uint64_t Hash(uint64_t inode) { return (inode * 0x9e3779b97f4a7c15) >> 40; }

// Of the namespace and of files' data, as methods.proto numbers them: no heartbeats, and not who only looks.
bool IsClients(int method) { return method >= pb::LOOKUP && method < pb::CLUSTER_STATUS; }

template <typename Key>
std::vector<std::pair<Key, ActivitySums>> Sorted(std::vector<std::pair<Key, ActivitySums>> all) {
  std::ranges::stable_sort(all, std::ranges::greater(), [](const auto& one) { return one.second.weight(); });
  if (all.size() > kShown) all.resize(kShown);
  return all;
}

// As chunkservers tell clients apart (chunkserver/ops/traffic.h).
std::string NameOf(const Session& session, const std::string& name) {
  std::shared_ptr<Connection> connection = session.connection.lock();
  const std::string& host = connection ? connection->peer_host() : session.host;
  return host.empty() ? name : name + " on " + host;
}

pb::Busy* Add(google::protobuf::RepeatedPtrField<pb::Busy>* list, std::string name, uint64_t id,
              const ActivitySums& sums) {
  pb::Busy* busy = list->Add();
  busy->set_name(std::move(name));
  busy->set_id(id);
  sums.Fill(busy->mutable_activity());
  return busy;
}

}  // namespace

void ActivitySums::Add(const ActivitySums& other) {
  operations += other.operations;
  operation_ns += other.operation_ns;
  reads += other.reads;
  read_bytes += other.read_bytes;
  writes += other.writes;
  written_bytes += other.written_bytes;
  transfer_ns += other.transfer_ns;
}

void ActivitySums::Add(const pb::Traffic& traffic) {
  reads += traffic.reads();
  read_bytes += traffic.read_bytes();
  writes += traffic.writes();
  written_bytes += traffic.written_bytes();
  transfer_ns += traffic.wait_ns();
}

void ActivitySums::Fill(pb::Activity* out) const {
  out->set_operations(operations);
  out->set_operation_ns(operation_ns);
  out->set_reads(reads);
  out->set_read_bytes(read_bytes);
  out->set_writes(writes);
  out->set_written_bytes(written_bytes);
  out->set_transfer_ns(transfer_ns);
}

Top::Top(const CoreContext& context, SessionTable& sessions)
    : CoreContext(context),
      sessions_(sessions),
      now_(std::make_shared<Window>()),
      next_(env_.loop),
      homes_(kHomes),
      users_(kHomes),
      former_files_(kHomes) {
  history_.Load(*env_.options.files.files, env_.options.data_dir);
}

void Top::Register() {
  driver_.SetCounter(this);
  applier_.Watch(KeyKind::kChunk, this);
}

Task<Status> Top::Start() {
  now_->start = kept_ = std::chrono::steady_clock::now();
  timer_ = env_.loop.RunAfter(kWindow, [this] { Roll(); });
  co_return Status();
}

void Top::Keep() {
  kept_ = std::chrono::steady_clock::now();
  journal_.Write([&options = env_.options, bytes = history_.Encode()] {
    History::Save(*options.files.files, options.data_dir, bytes);
  });
}

Task<void> Top::Stop() {
  if (timer_) Keep();
  timer_.reset();
  next_.WakeAll();
  co_return;
}

Task<void> Top::WaitForNext(uint64_t window, SteadyTime deadline) {
  deadline = std::min(deadline, std::chrono::steady_clock::now() + 2 * kWindow);
  auto timer = env_.loop.RunAfter(deadline - std::chrono::steady_clock::now(), [this] { next_.WakeAll(); });
  while (rolled_ <= window && !driver_.stopping() && std::chrono::steady_clock::now() < deadline) {
    co_await next_.Wait();
  }
}

// ---- counting ----

void Top::Count(int method, const pb::Caller& caller, const Subject& subject, Duration latency) {
  if (!IsClients(method)) return;
  const ActivitySums one{.operations = 1, .operation_ns = static_cast<uint64_t>(std::max<int64_t>(0, latency.count()))};
  now_->all.Add(one);
  now_->methods[method % kMethods].Add(one);
  now_->latencies[std::min<size_t>(std::bit_width(one.operation_ns), now_->latencies.size() - 1)]++;
  if (const SessionId session(caller.session()); session) {
    now_->sessions[session].Add(one);
    const User user{session, caller.uid()};
    if (method != pb::RELEASE && (now_->users.size() < kMostUsers || now_->users.contains(user)))
      now_->users[user].Add(one);
    if (method == pb::OPEN || method == pb::CREATE || method == pb::GET_EXTENTS || method == pb::GRANT_WRITE)
      users_[Hash(subject.inode.value) % kHomes] = {subject.inode.value, user};
  }
  uint64_t directory = subject.directory.value;
  if (directory && subject.inode) homes_[Hash(subject.inode.value) % kHomes] = {subject.inode.value, directory};
  if (!directory) directory = method == pb::READ_DIR ? subject.inode.value : HomeOf(subject.inode.value);
  if (directory) now_->directories.Count(directory).Add(one);
}

uint64_t Top::HomeOf(uint64_t inode) const {
  const auto& [known, directory] = homes_[Hash(inode) % kHomes];
  return known == inode ? directory : 0;
}

void Top::Count(const pb::HeartbeatRequest& heartbeat) {
  now_->all.Add(heartbeat.traffic());
  now_->servers[heartbeat.server()].Add(heartbeat.traffic());
  for (const pb::Traffic& client : heartbeat.busy_clients()) {
    if (now_->clients.size() < sessions_.all().size() + kMaxStrangers || now_->clients.contains(client.client()))
      now_->clients[client.client()].Add(client);
  }
  for (const pb::Traffic& chunk : heartbeat.busy_chunks()) {
    now_->chunks.Count(chunk.chunk(), chunk.reads() + chunk.writes()).Add(chunk);
  }
}

void Top::Changed(const RecordChange& change) {
  const auto* before = static_cast<const pb::ChunkRecord*>(change.before);
  if (!before || !before->inode() || before->references() > 0) return;
  const uint64_t chunk = change.key.number(0);
  former_files_[Hash(chunk) % kHomes] = {chunk, before->inode()};
}

void Top::Roll() {
  const SteadyTime now = std::chrono::steady_clock::now();
  last_ms_ = static_cast<uint32_t>((now - now_->start) / 1ms);
  last_ = std::exchange(now_, std::make_shared<Window>());
  now_->start = now;
  ++rolled_;
  next_.WakeAll();
  pb::Sample sample;
  sample.set_time_ns(WallClock());
  sample.set_window_ms(last_ms_);
  sample.set_operation_p99_ns(Percentile99(*last_));
  last_->all.Fill(sample.mutable_all());
  history_.Add(sample);
  if (now - kept_ >= kKeepEvery) Keep();
  if (!driver_.stopping()) driver_.Spawn(PlaceTraffic(last_));
  timer_ = env_.loop.RunAfter(kWindow, [this] { Roll(); });
}

uint64_t Top::Percentile99(const Window& window) {
  uint64_t above = window.all.operations / 100;
  for (size_t i = window.latencies.size(); i-- > 1;) {
    const uint64_t here = window.latencies[i];
    if (here <= above) {
      above -= here;
      continue;
    }
    // Evenly spread between the bounds of the bucket.
    const uint64_t low = uint64_t{1} << (i - 1);
    return low + static_cast<uint64_t>(static_cast<double>(low) * static_cast<double>(here - above) /
                                       static_cast<double>(here));
  }
  return 0;
}

Task<void> Top::PlaceTraffic(std::shared_ptr<Window> window) {
  std::vector<std::pair<uint64_t, ActivitySums>> chunks;
  window->chunks.ForEach([&](uint64_t chunk, const ActivitySums& sums) { chunks.emplace_back(chunk, sums); });
  if (chunks.empty()) co_return;
  std::vector<uint64_t> inodes;
  auto op = [&](View& view) -> Status {
    inodes.clear();
    for (const auto& [chunk, sums] : chunks) view.Want<pb::ChunkRecord>(ChunkKey(ChunkId(chunk)));
    for (const auto& [chunk, sums] : chunks) {
      TRY_ASSIGN(const pb::ChunkRecord* record, view.GetChunk(ChunkId(chunk)));
      // A chunkserver does not know through which file a shared chunk was read.
      const auto& [known, former] = former_files_[Hash(chunk) % kHomes];
      if (record && record->references() > 0) inodes.push_back(0);
      else if (record && record->inode()) inodes.push_back(record->inode());
      else inodes.push_back(known == chunk ? former : 0);
    }
    return {};
  };
  const Status done = co_await driver_.Inspect(op);
  for (size_t i = 0; done && i < chunks.size(); ++i) {
    const ActivitySums& sums = chunks[i].second;
    if (uint64_t home = HomeOf(inodes[i])) window->directories.Count(home, sums.weight()).Add(sums);
    const auto& [inode, user] = users_[Hash(inodes[i]) % kHomes];
    if (inode && inode == inodes[i]) window->users[user].Add(sums);
  }
}

// ---- telling ----

Task<void> Top::FindNames(std::vector<uint64_t> directories) {
  const SteadyTime now = std::chrono::steady_clock::now();
  if (now - names_since_ > kNamesFor) {  // they may have been renamed
    names_.clear();
    names_since_ = now;
  }
  for (uint64_t directory : directories) {
    if (names_.contains(directory)) continue;
    Result<std::string> path = co_await PathOfDirectory(driver_, store_, InodeId(directory));
    names_[directory] = path ? "/" + *path : fmt::format("inode {:#x} (removed)", directory);
  }
}

// A client's operations are known by its session, its reads and writes by the name that it gives to chunkservers, too.
Task<std::vector<Top::Mount>> Top::FindMounts(std::shared_ptr<Window> window) const {
  if (!window->mounts.empty()) co_return window->mounts;
  size_t looked = 0;
  std::unordered_map<std::string, Mount> by_name;
  for (const auto& [id, sums] : window->sessions) {
    const Session* session = sessions_.Find(id);
    Mount& one = by_name[session ? NameOf(*session, session->name) : "clients that have gone"];
    one.session = id.value;
    one.sums.Add(sums);
    if (++looked % kMountsAtOnce == 0) co_await env_.loop.Yield();
  }
  // A client that only reads or writes has sent the metaserver nothing, so look at all sessions.
  std::vector<SessionId> candidates;
  if (!window->clients.empty()) candidates.assign_range(std::views::keys(sessions_.all()));
  std::unordered_map<std::string, std::string> now;
  for (const SessionId id : candidates) {
    if (const Session* session = sessions_.Find(id)) {
      const std::string current = NameOf(*session, session->name);
      bool transfers = window->clients.contains(current);
      for (const std::string& name : session->former_names) {
        now[NameOf(*session, name)] = current;
        transfers |= window->clients.contains(NameOf(*session, name));
      }
      if (transfers) by_name.try_emplace(current, Mount{.session = id.value});
    }
    if (++looked % kMountsAtOnce == 0) co_await env_.loop.Yield();
  }
  for (const auto& [name, sums] : window->clients) {
    const auto found = by_name.contains(name) ? now.end() : now.find(name);
    by_name[found == now.end() ? name : found->second].sums.Add(sums);
    if (++looked % kMountsAtOnce == 0) co_await env_.loop.Yield();
  }
  std::vector<std::pair<const std::string*, ActivitySums>> all;
  for (const auto& [name, one] : by_name) all.emplace_back(&name, one.sums);
  std::vector<Mount> mounts;
  for (const auto& [name, sums] : Sorted(std::move(all))) mounts.push_back({*name, by_name.at(*name).session, sums});
  if (looked >= kMountsAtOnce) window->mounts = mounts;
  co_return mounts;
}

void Top::FillUsers(const Window& window, pb::TopResponse* out) const {
  using OnHost = std::pair<std::string, uint32_t>;
  std::map<OnHost, ActivitySums> users;
  std::map<uint32_t, std::string> hosts;  // for commands that have ended
  for (const auto& [user, sums] : window.users) {
    const Session* session = sessions_.Find(user.first);
    if (session) hosts[user.second] = session->host;
    users[{hosts[user.second], user.second}].Add(sums);
  }
  for (const auto& [user, sums] : Sorted<OnHost>({users.begin(), users.end()}))
    Add(out->mutable_users(), user.first, user.second, sums);
}

Task<void> Top::Fill(pb::TopResponse* out, std::function<std::string(uint32_t)> server_name) {
  std::shared_ptr<Window> window = last_;
  if (!window) co_return;
  std::vector<std::pair<uint64_t, ActivitySums>> directories;
  window->directories.ForEach([&](uint64_t inode, const ActivitySums& sums) { directories.emplace_back(inode, sums); });
  directories = Sorted(std::move(directories));
  std::vector<uint64_t> inodes;
  for (const auto& [inode, sums] : directories) inodes.push_back(inode);
  co_await FindNames(std::move(inodes));
  for (auto& [inode, sums] : directories) Add(out->mutable_directories(), names_[inode], inode, sums);

  out->set_window_ms(last_ms_);
  out->set_window(rolled_);
  window->all.Fill(out->mutable_all());
  const std::vector<Mount> mounts = co_await FindMounts(window);
  for (const Mount& mount : mounts) Add(out->mutable_mounts(), mount.name, mount.session, mount.sums);
  FillUsers(*window, out);
  std::vector<std::pair<uint64_t, ActivitySums>> methods, servers;
  for (size_t i = 0; i < kMethods; ++i) {
    if (window->methods[i].operations) methods.emplace_back(i, window->methods[i]);
  }
  for (const auto& [id, sums] : window->servers) servers.emplace_back(id, sums);
  for (auto& [id, sums] : Sorted(std::move(methods)))
    Add(out->mutable_operations(), pb::Method_Name(static_cast<int>(id)), id, sums);
  for (auto& [id, sums] : Sorted(std::move(servers)))
    Add(out->mutable_servers(), server_name(static_cast<uint32_t>(id)), id, sums);
}

}  // namespace shoal::meta
