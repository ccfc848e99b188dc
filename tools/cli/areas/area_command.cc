#include "tools/cli/areas/area_command.h"

#include <fmt/format.h>
#include <unistd.h>

#include <cerrno>

#include "common/base/clock.h"
#include "common/cluster/command_name.h"
#include "common/report/event.h"
#include "common/report/values.h"
#include "tools/cli/areas/local_path.h"
#include "tools/cli/areas/typed.h"
#include "tools/cli/files/interrupt.h"
#include "tools/cli/flush_mounts.h"
#include "tools/cli/times.h"

namespace shoal::cli {

AreaCommand::AreaCommand(const std::string& verb, const std::string& summary)
    : command_(verb, summary), now_ns_(WallClock()) {}

AreaCommand::~AreaCommand() { (void)End(); }

// ---- the command line ----

void AreaCommand::Path(const std::string& name, Location* into, const std::string& help, PathUse use, bool required) {
  const bool is_option = name.starts_with("--");
  paths_.push_back({name.substr(is_option ? 2 : 0), "", into, use});
  DeclaredPath& path = paths_.back();
  is_option ? options().Text(path.name, &path.text, help, "PATH")
            : options().Argument(name, &path.text, help, required);
}

void AreaCommand::Declare(const std::string& name, const std::string& help, const std::string& value,
                          std::function<Status(const std::string&)> read) {
  values_.push_back({name, "", std::move(read)});
  options().Text(name, &values_.back().text, help, value);
}

void AreaCommand::Moment(const std::string& name, std::optional<FileTime>* into, const std::string& help) {
  Declare(name, help, "TIME", [this, into](const std::string& text) -> Status {
    TRY_ASSIGN(const int64_t ns, ParseTime(text, TimeUse::kPast, now_ns_));
    *into = FileTime(std::chrono::nanoseconds(ns));
    return {};
  });
}

std::optional<Failure> AreaCommand::ReadValues() {
  for (const DeclaredValue& value : values_) {
    if (!options().Given(value.name)) continue;
    if (const Status read = value.read(value.text); !read)
      return Failure::Usage(fmt::format("--{}: {}", value.name, Printable(read.error().message)));
  }
  return std::nullopt;
}

std::optional<int> AreaCommand::Parse(const Arguments& arguments) {
  if (auto exit = command_.Parse(arguments)) return exit;
  if (auto failure = ReadValues()) return Fail(*failure);
  const auto repeat = [this](const std::string& name, const std::string& value) {
    if (options().SourceOf(name) == "--" + name) cluster_flags_ += fmt::format(" --{} {}", name, Quoted(value));
  };
  repeat("config", options().config_path());
  for (const std::string& address : command_.settings().meta) repeat("meta", address);
  repeat("key", command_.settings().key);
  return std::nullopt;
}

std::optional<Failure> AreaCommand::CheckSince(std::optional<FileTime> since) const {
  if (!since || NanosecondsOf(*since - 1s) <= now_ns_) return std::nullopt;
  return Failure::Usage(fmt::format("--since: {} is in the future: name the day too, as in 'yesterday 14:30'",
                                    LocalTime(NanosecondsOf(*since))));
}

// ---- the connection ----

std::expected<ClientSettings, Failure> AreaCommand::FindCluster() {
  // Find each path's cluster. If this machine has no configured cluster, a path that names none, like shoal:/a, is
  // taken to be in the cluster of the command's other path.
  const bool keyless = access(command_.settings().key.c_str(), R_OK) != 0;
  const bool configured = !command_.settings().meta.empty() || !keyless;
  std::vector<ClientSettings> named;
  for (const DeclaredPath& path : paths_) {
    const bool here = keyless && paths_.size() == 1 && !options().Given(path.name) && !path.use.destroys &&
                      FindMounted(".", true).value_or(std::nullopt);
    if (!options().Given(path.name) && !here) continue;
    ClientSettings own = command_.settings();
    own.known = std::make_shared<KnownCluster>();
    TRY_ASSIGN(*path.into, Locate(here ? "." : path.text, path.use, options(), own));
    if (configured || path.into->names_cluster) named.push_back(own);
  }
  if (named.empty()) named.push_back(command_.settings());
  // A user without a key borrows one from a mount, and then sees the mounted directory as "/". A path outside that
  // mount would resolve to the wrong file, so refuse it.
  const auto is_elsewhere = [&](const DeclaredPath& path) {
    return options().Given(path.name) && path.into->mountpoint != paths_.front().into->mountpoint;
  };
  if (std::ranges::any_of(named, &ClientSettings::borrows) && std::ranges::any_of(paths_, is_elsewhere))
    return std::unexpected(Failure::Usage("without a key, both paths must be in the same mount"));
  // Make a trial connection to each cluster, so that an unreachable one is reported quickly. The command's main
  // connection, made later, would keep waiting for it.
  for (const ClientSettings& one : named) {
    const bool needs_clock = options().Given("since") || options().Given("before") || options().Given("keep");
    TRY_ASSIGN(const auto cluster, Cluster::Connect(one, command_.verb(), needs_clock));
    if (needs_clock) cluster->loop().Sync([&] { now_ns_ = cluster->engine().Clock(); });
    if (one.known->uuid() != named.front().known->uuid()) {
      return std::unexpected(Failure::Of({ErrorCode::kCrossDevice, "the two paths are in different clusters"},
                                         "to copy between clusters: shoal cp -r"));
    }
  }
  return named.front();
}

std::optional<Failure> AreaCommand::Connect() {
  const auto settings = FindCluster();
  if (!settings) return settings.error();
  command_.settings() = *settings;
  how_.config_file = options().config_path();
  for (const Address& address : settings->Addresses().value_or(std::vector<Address>()))
    how_.meta.push_back(address.ToString());
  how_.key_file = settings->borrows() ? *settings->lent_key : settings->key;
  how_.name = CommandName(command_.verb());
  auto connected = FileSystem::Connect(how_);
  if (!connected) return Failure{kExitUnreachable, connected.error().code, connected.error().message, "shoal status"};
  fs_ = std::move(*connected);
  if (fs_->cluster_uuid() != settings->known->uuid())
    return NoContact({ErrorCode::kWrongCluster, "the addresses lead to several clusters"}, *settings);
  // The quota, trash and changes commands read the metaserver's records directly, so first make this machine's mounts
  // flush their buffered changes. Commands such as clone and snapshot create need no such step, as their requests make
  // the mounts flush.
  const std::string& verb = command_.verb();
  if (verb.starts_with("quota") || verb.starts_with("trash") || verb.starts_with("changes"))
    FlushMounts(command_, command_.settings(), paths_.empty() ? "" : paths_.front().text);
  WatchInterrupts();
  WatchCalls([this](const Progress& done) {
    ShowProgress(done);
    return !Interrupted();
  });
  for (const DeclaredPath& path : paths_) {
    if (auto confirmed = Confirm(*fs_, *path.into); !confirmed) return confirmed.error();
  }
  return ReadValues();
}

FsStatus AreaCommand::ShedLeases(ChangeFeed& feed) {
  TRY_ASSIGN(std::unique_ptr<FileSystem> other, FileSystem::Connect(how_));
  api_internal::Shared::MoveFeed(feed, *other);
  return std::exchange(fs_, std::move(other))->Disconnect();
}

std::optional<int> AreaCommand::Start(const Arguments& arguments) {
  if (auto exit = Parse(arguments)) return exit;
  if (auto failure = Connect()) return Fail(*failure);
  return std::nullopt;
}

FsResult<AreaList> AreaCommand::AreasOver(const Location& location, bool exact) {
  TRY_ASSIGN(const FileInfo info, location.path.empty() ? FileInfo() : fs_->Stat(location.path));
  ClientSettings patient = command_.settings();
  patient.patience = ConnectOptions().timeout;
  const auto cluster = Cluster::Connect(patient, command_.verb(), true);
  if (!cluster) return std::unexpected(FsError{EIO, cluster.error().code, cluster.error().message, false});
  return api_internal::ToFsResult(ListAreas(**cluster, InodeId(info.inode), exact));
}

FsStatus AreaCommand::End() {
  WatchCalls(nullptr);
  progress_.Clear();
  const std::unique_ptr<FileSystem> fs = std::move(fs_);
  return fs ? fs->Disconnect() : FsStatus();
}

// ---- output ----

void AreaCommand::ShowProgress(const Progress& done) {
  if (json() || !progress_.shown()) return;
  const uint64_t names = std::max(done.files, steps_);
  progress_.Show(doing_ + (names ? ": " + Count(names, "name") : "...") +
                 (done.bytes ? ", " + FormatSize(done.bytes) : ""));
}

bool AreaCommand::Step() {
  if (++steps_ % 1000 == 0) ShowProgress({});
  cut_short_ = Interrupted();
  return !cut_short_;
}

std::string AreaCommand::Suggest(const std::string& verb, const Location& location, const std::string& rest) const {
  return fmt::format("shoal {} {}{}{}{}", verb, Quoted(location.typed), rest.empty() ? "" : " ", rest, cluster_flags_);
}

int AreaCommand::Answer(const Location& location, const nlohmann::ordered_json& object, const std::string& text,
                        int exit) {
  if (cut_short_) return Fail(Failure::Of({ErrorCode::kCancelled, "interrupted"}, "run it again"));
  if (const FsStatus ended = End(); !ended) return Fail("finish with", location, ended.error());
  nlohmann::ordered_json answer = nlohmann::ordered_json::object();
  if (!location.typed.empty()) PutName(answer, "path", location.typed);
  answer.update(object);
  command_.Answer(std::move(answer), text);
  if (!ferror(stdout)) return exit;
  fmt::print(stderr, "shoal {}: cannot write to standard output\n", command_.verb());
  return kExitNo;
}

int AreaCommand::Fail(const Failure& failure) {
  (void)End();
  return command_.Fail(failure);
}

int AreaCommand::Fail(const std::string& what, const Location& location, const FsError& error, std::string next) {
  if (next.empty()) {
    switch (error.number) {
      case ENOENT:
      case ENOTDIR: next = "check the path"; break;
      case EACCES:
      case EPERM:
        next =
            "run it as the owner or as root; settings and snapshots also need the cluster's key, or one that manages";
        if (command_.settings().borrows()) next = "ask an administrator";
        break;
      case EDQUOT: next = "make room, or raise the limit: shoal quota show" + cluster_flags_; break;
      case ECANCELED: next = "a part of it may be done: run it again"; break;
      case ENOSPC:
      case ETIMEDOUT:
      case EIO: next = "shoal health" + cluster_flags_; break;
      default: break;
    }
  }
  return Fail({error.number == ETIMEDOUT ? kExitUnreachable : kExitNo, error.code,
               Printable(fmt::format("cannot {} {}: {}", what, location.Shown(), error.message)), std::move(next)});
}

Failure LikelySlip(std::string effect) {
  return Failure::Of({ErrorCode::kNotEmpty, std::move(effect)},
                     "check the unit (m is minutes, mo months), or add --force");
}

Failure KeepWouldDelete(std::chrono::seconds keep, const std::string& what) {
  return LikelySlip(fmt::format("--keep {} would delete {} at once", FormatPeriod(keep), what));
}

const char* TypeName(FileType type) { return FileTypeName(api_internal::ToTypeBits(type)); }

}  // namespace shoal::cli
