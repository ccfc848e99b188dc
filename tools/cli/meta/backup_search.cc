#include "tools/cli/meta/backup_search.h"

#include <fmt/format.h>

#include "common/base/clock.h"
#include "common/cluster/address_memory.h"
#include "common/cluster/contact.h"
#include "common/os/descriptors.h"
#include "common/os/durable_mark.h"
#include "common/proto/record.pb.h"
#include "common/report/values.h"
#include "common/rpc/resolver.h"
#include "metaserver/backup/find.h"
#include "metaserver/server/inquiry.h"
#include "tools/cli/progress.h"

namespace shoal::cli {
namespace {

// How long to listen on the metaserver's port for chunkservers that try to reconnect. Each of their attempts takes at
// most 3 s.
constexpr Duration kVisitorsCome = 4s;
constexpr Duration kKeeperTime = 3s, kKeeperReadTime = 60s;

Failure StillServed(const std::string& sign) {
  return Failure::Of(
      {ErrorCode::kBusy,
       sign + ", so the metadata is not lost, and a restore would take the cluster back in time; nothing was changed"},
      "shoal meta standby status; a machine with an empty directory joins as a standby");
}

template <typename Response>
Task<Result<Response>> CallKeeper(Channel& channel, pb::Method method, const google::protobuf::MessageLite& request) {
  CO_TRY_ASSIGN(const std::shared_ptr<Connection> connection, co_await channel.Get(kKeeperTime));
  auto answer = co_await CallTyped<Response>(connection, method, request, Payload(), kKeeperReadTime);
  if (!answer) co_return Fail(answer.error());
  co_return std::move(answer->message);
}

}  // namespace

BackupSearch::~BackupSearch() {
  for (auto& [address, channel] : channels_) RunOn(loop_, channel.Stop());
  loop_.Sync([this] { channels_.clear(); });
  loop_.Stop();
}

// ---- finding ----

std::expected<void, Failure> BackupSearch::Find(const std::string& disk, const std::vector<Address>& chunkservers) {
  if (!disk.empty()) {
    for (const meta::FoundBackup& found : meta::BackupsOfChunkserver(RealFiles(), disk))
      copies_.push_back({found.path, found.header});
    if (copies_.empty())
      return Fail(Failure::Of({ErrorCode::kNotFound, disk + " has no backup of the metadata that can be read"},
                              "try the other disks: three of them have one, in the folder 'metadata'"));
    if (const auto mark = DurableMark::Read(RealFiles(), disk)) incarnation_ = mark->incarnation;
  }
  const auto key = command_.settings().LoadClusterKey();
  if (!key && disk.empty()) return Fail(key.error());
  if (!key) {
    command_.Warn("no server is asked whether it has newer metadata: " + key.error().message);
    return {};
  }
  context_.key = *key;
  context_.name = "meta restore";
  TRY(AskAll(chunkservers));
  if (!copies_.empty()) cluster_ = copies_.front().header.cluster_uuid;
  std::vector<Address> others;
  TRY(Listen(&others));
  TRY(AskAll(others));
  if (copies_.empty()) {
    return Fail(Failure::Of(
        {ErrorCode::kNotFound, answered_.empty() ? "no chunkserver was found"
                                                 : "the chunkservers that were found keep no backup of the metadata"},
        "start all chunkservers, with this machine's key, and run this at a metaserver's address; or name them with --chunkserver HOST; or give a chunkserver's data directory as FILE"));
  }
  for (const Copy& copy : copies_) {
    if (copy.header.cluster_uuid == copies_.front().header.cluster_uuid) continue;
    return Fail(Failure::Of({ErrorCode::kWrongCluster, fmt::format("{} and {} have backups of different clusters",
                                                                   copies_.front().name, copy.name)},
                            "name a chunkserver of the right one with --chunkserver HOST"));
  }
  return {};
}

std::expected<void, Failure> BackupSearch::Listen(std::vector<Address>* chunkservers) {
  const Result<std::vector<Address>> given = command_.settings().Addresses();
  if (!given) return Fail(Failure::Usage(given.error().message));
  std::vector<Address> metaservers = *given;
  std::ranges::copy(AddressMemory(context_.key, *given).members(), std::back_inserter(metaservers));
  MetaServerOptions door{.listen = {"::", given->front().port}, .key = context_.key, .name = context_.name};
  const auto own = std::ranges::find_if(metaservers, IsThisMachine, &Address::host);
  if (own != metaservers.end() && !IsHostName(own->host)) door.listen = *own;
  Result<meta::Findings> found = meta::Inquire(loop_, door, metaservers, kVisitorsCome);
  const std::string deaf = found ? "" : found.error().message;
  door.listen = {"127.0.0.1", 0};
  if (!found) found = meta::Inquire(loop_, door, metaservers, {});
  if (!found) return Fail(Failure::Of(found.error()));
  for (const meta::Neighbour& other : found->neighbours) {
    if (!other.cluster.empty() && (cluster_.empty() || other.cluster == cluster_))
      return Fail(StillServed("a metaserver runs at " + other.address.ToString()));
    chunkservers->push_back({other.address.host, kChunkPort});
  }
  if (!deaf.empty())
    command_.Warn("chunkservers can't announce themselves; stop this machine's metaserver if it keeps restarting: " +
                  deaf);
  for (const Visitor& visitor : found->visitors) {
    for (const Address& at : Address::ParseAll(visitor.serves_at, kChunkPort).value_or(std::vector<Address>()))
      chunkservers->push_back({IsEveryAddress(at.host) ? visitor.host : at.host, at.port});
  }
  return {};
}

std::expected<void, Failure> BackupSearch::AskAll(const std::vector<Address>& chunkservers) {
  if (context_.name.empty()) return {};  // without a cluster key (see Find), no server can be asked
  AwaitNames(chunkservers);
  AllowDescriptors(channels_.size() + chunkservers.size() + 1024);
  RunOn(loop_, AskEach(&chunkservers));
  if (!served_.empty()) return Fail(StillServed("a metaserver is serving the chunkserver " + served_));
  return {};
}

Task<void> BackupSearch::AskEach(const std::vector<Address>* chunkservers) {
  TaskGroup asking(loop_);
  for (const Address& address : *chunkservers) {
    const auto [channel, fresh] = channels_.try_emplace(address.ToString(), loop_, context_, address);
    if (fresh) asking.Spawn(Ask(&channel->second));
  }
  co_await asking.Join();
}

Task<void> BackupSearch::Ask(Channel* channel) {
  const pb::ListBackupsRequest request;
  auto list = co_await CallKeeper<pb::ListBackupsResponse>(*channel, pb::LIST_BACKUPS, request);
  if (!list || (!cluster_.empty() && list->cluster_uuid() != cluster_)) co_return;
  // The chunkserver may still hold a lease from a metaserver that has just died. Wait for that to expire before
  // concluding that a metaserver is running.
  for (const SteadyTime until = Now() + kServerLease + 1s; list && list->has_lease() && Now() < until;) {
    co_await loop_.Sleep(250ms);
    list = co_await CallKeeper<pb::ListBackupsResponse>(*channel, pb::LIST_BACKUPS, request);
  }
  if (!list || !answered_.insert(list->server_uuid()).second) co_return;
  if (list->has_lease()) served_ = list->name();
  incarnation_ = std::max(incarnation_, list->incarnation());
  for (const auto& backup : list->backups()) {
    const Result<meta::BackupHeader> header = meta::DecodeBackupHeader(backup.header(), "on " + list->name());
    if (!header && !backup.header().empty()) unusable_.push_back(header.error().message);
    if (header && header->cluster_uuid == list->cluster_uuid())
      copies_.push_back({list->name(), *header, channel, backup.disk()});
  }
}

// ---- fetching ----

BackupSearch::Copy* BackupSearch::Newest() {
  Copy* newest = nullptr;
  for (Copy& copy : copies_) {
    if (!copy.damaged && (!newest || RecencyOf(copy.header) > RecencyOf(newest->header))) newest = &copy;
  }
  return newest;
}

std::expected<std::string, Failure> BackupSearch::Fetch(const std::string& into) {
  cluster_ = copies_.front().header.cluster_uuid;
  while (Copy* copy = Newest()) {
    const Status fetched = DownloadAll(*copy, into);
    const Result<std::vector<Address>> servers = fetched ? ReadServers(into) : Fail(fetched.error());
    if (!servers && servers.error().code != ErrorCode::kCorrupt)
      return Fail(Failure::Of(servers.error(), "nothing was changed; remove the cause, and run it again"));
    copy->damaged = !servers;
    if (!servers)
      unusable_.push_back(fmt::format("the backup of {} on {} is not used: {}", FormatTime(copy->header.time_ns),
                                      copy->name, servers.error().message));
    TRY(AskAll(servers.value_or(std::vector<Address>())));
    for (std::string& why : std::exchange(unusable_, {})) command_.Warn(std::move(why));
    if (copy == Newest()) return copy->name;
  }
  return Fail(Failure::Of({ErrorCode::kCorrupt, "no backup that was found is whole; nothing was changed"},
                          "start the other chunkservers, or use another backup"));
}

// Reads a block at `offset` from one file of the backup `copy`: from `table`, or from the backup's index if `table` is
// null. Returns "" at the end of the file.
Result<std::string> BackupSearch::Read(const Copy& copy, const meta::BackupTable* table, uint64_t offset) {
  if (!copy.channel) {
    TRY_ASSIGN(auto file,
               RealFiles().Open(table ? table->PathIn(copy.name) : copy.name + "/" + kBackupIndex, Files::Mode::kRead));
    meta::DiskWindow window(std::move(file), meta::DiskWindow::Source::kFile);
    TRY_ASSIGN(const std::string_view bytes, window.Read(offset, kMaxIo));
    return std::string(bytes);
  }
  pb::ReadBackupRequest request;
  request.set_disk(copy.disk);
  request.set_incarnation(copy.header.incarnation);
  request.set_offset(offset);
  if (table) {
    request.mutable_table()->set_checksum(table->checksum);
    request.mutable_table()->set_size(table->size);
  }
  TRY_ASSIGN(auto piece, RunOn(loop_, CallKeeper<pb::ReadBackupResponse>(*copy.channel, pb::READ_BACKUP, request)));
  return std::move(*piece.mutable_data());
}

// Downloads `table` (or the backup's index, if null) into the directory `into`. Returns kCorrupt if the file can't be
// read intact from the backup `copy`. Any other error comes from the local disk.
Status BackupSearch::Download(const Copy& copy, const meta::BackupTable* table, const std::string& into) {
  const std::string path = table ? table->PathIn(into) : into + "/" + kBackupIndex;
  TRY(RemoveTree(RealFiles(), path));
  TRY_ASSIGN(const auto file, RealFiles().Open(path, Files::Mode::kCreate));
  for (uint64_t offset = 0;;) {
    const Result<std::string> piece = Read(copy, table, offset);
    if (!piece) return Fail(ErrorCode::kCorrupt, piece.error().message);
    if (piece->empty()) return table ? VerifyTable(RealFiles(), into, *table) : Status();
    TRY(file->Write(offset, {reinterpret_cast<const uint8_t*>(piece->data()), piece->size()}));
    offset += piece->size();
  }
}

// Downloads the index and all tables of `copy`. Tables are named by their content, so one that `copy` can't supply is
// fetched from any other backup that has it.
Status BackupSearch::DownloadAll(const Copy& copy, const std::string& into) {
  TRY(Download(copy, nullptr, into));
  TRY_ASSIGN(const auto reader, meta::BackupReader::Open(RealFiles(), into + "/" + kBackupIndex));
  TRY_ASSIGN(const meta::BackupIndex index, reader->ReadIndex());
  ProgressLine line;
  for (const meta::BackupTable& table : index.tables) {
    line.Show(fmt::format("fetching table {} of {}", &table - index.tables.data() + 1, index.tables.size()));
    Status got = Download(copy, &table, into);
    for (const Copy& other : copies_) {
      if (&other != &copy && !got && got.error().code == ErrorCode::kCorrupt) got = Download(other, &table, into);
    }
    TRY(got);
  }
  return {};
}

Result<std::vector<Address>> BackupSearch::ReadServers(const std::string& backup) {
  TRY_ASSIGN(const auto reader, meta::BackupReader::Open(RealFiles(), backup));
  std::vector<Address> addresses;
  named_.clear();
  const meta::Key prefix(meta::KeyKind::kServer);
  pb::ServerRecord server;
  for (std::string key, value;;) {
    TRY_ASSIGN(const bool more, reader->Next(&key, &value));
    if (!more) return addresses;
    if (!key.starts_with(prefix.view()) || !server.ParseFromString(value) || server.removed()) continue;
    named_[server.uuid()] = server.name();
    std::ranges::copy(Address::ParseAll(server.address(), kChunkPort).value_or(std::vector<Address>()),
                      std::back_inserter(addresses));
  }
}

std::vector<std::string> BackupSearch::silent() const {
  std::vector<std::string> names;
  for (const auto& [uuid, name] : named_) {
    if (!answered_.contains(uuid)) names.push_back(name);
  }
  std::ranges::sort(names);
  return names;
}

}  // namespace shoal::cli
