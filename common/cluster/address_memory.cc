#include "common/cluster/address_memory.h"

#include <fmt/format.h>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <map>
#include <utility>

#include "common/base/checksum.h"
#include "common/base/ini.h"
#include "common/os/files.h"
#include "common/rpc/client_key.h"

namespace shoal {
namespace {

// Timeout for reading or writing the files of saved addresses and incarnations. They may lie on the Shoal mount that
// this very process serves, and then the access would hang.
constexpr Duration kMemoryTimeout = 1s;

// Returns the path of the address file in `user`'s home directory, or "" if the user has none.
std::string MemoryInHomeOf(uid_t user, const std::string& key_file) {
  passwd entry{}, *found = nullptr;
  std::array<char, 4096> text{};
  if (getpwuid_r(user, &entry, text.data(), text.size(), &found) != 0 || !found || access(entry.pw_dir, F_OK) != 0)
    return "";
  return fmt::format("{}/.local/state/shoal/metaservers-{:016x}", entry.pw_dir, Checksum(key_file));
}

std::string MemoryBeside(const std::string& key_file) { return key_file + ".metaservers"; }

std::string OwnMemory(const std::string& key_file) {
  const bool writable = access(std::filesystem::path(key_file).parent_path().c_str(), W_OK) == 0;
  return writable ? MemoryBeside(key_file) : MemoryInHomeOf(geteuid(), key_file);
}

// Returns the saved metaserver addresses. Of several possible files it reads the newest, so that commands run by root
// benefit from what the servers on the same machine have learned.
std::vector<Address> ReadMemory(const ClusterKey& key, const std::vector<Address>& given) {
  std::vector<std::string> paths{OwnMemory(key.file), MemoryBeside(key.file)};
  if (struct stat st{}; stat(key.file.c_str(), &st) == 0 && st.st_uid != geteuid())
    paths.push_back(MemoryInHomeOf(st.st_uid, key.file));
  const auto time = [](const std::string& path) { return RealFiles().Times(path).value_or(FileTimes()).modified_ns; };
  std::map<std::string, std::string> lines;
  for (const IniEntry& entry : ReadIni(std::ranges::max(paths, {}, time)).value_or(std::vector<IniEntry>()))
    lines[entry.key] = entry.value;
  const auto listed = [&lines](const char* name) {
    return Address::ParseAll(lines[name], kMetaPort).value_or(std::vector<Address>());
  };
  const auto has_given = [&](const char* name) {
    return std::ranges::find_first_of(given, listed(name)) != given.end();
  };
  const bool same_key = std::ranges::count(KeyIds(key), std::strtoull(lines["key"].c_str(), nullptr, 16)) > 0;
  return same_key && (has_given("meta") || has_given("given")) ? listed("meta") : std::vector<Address>();
}

void WriteMemory(const ClusterKey& key, const std::vector<Address>& given, const std::vector<Address>& members) {
  const std::filesystem::path path = OwnMemory(key.file);
  if (path.empty() || !MakeDirectories(RealFiles(), path.parent_path())) return;
  (void)ReplaceFile(RealFiles(), path.parent_path(), path.filename(),
                    fmt::format("# Written by Shoal. You may delete it.\nmeta = {}\ngiven = {}\nkey = {:016x}\n",
                                Address::ToString(members), Address::ToString(given), KeyId(key.bytes)));
}

std::string WithIncarnation(const std::string& memory) { return memory.empty() ? "" : memory + ".incarnation"; }

}  // namespace

IncarnationMemory::IncarnationMemory(const ClusterKey& key) : key_file_(key.file) {
  if (key_file_.empty()) return;
  const auto read = std::make_shared<Known>();
  const auto look = [read, file = key_file_] {
    for (const std::string& path : {WithIncarnation(OwnMemory(file)), WithIncarnation(MemoryBeside(file))}) {
      for (const IniEntry& entry : ReadIni(path).value_or(std::vector<IniEntry>())) {
        const auto incarnation = static_cast<uint32_t>(std::strtoul(entry.value.c_str(), nullptr, 10));
        if (incarnation > read->incarnation) *read = {path, entry.key, incarnation};
      }
    }
  };
  if (DetachedCall(look).Await(kMemoryTimeout)) known_ = *read;
}

IncarnationMemory::~IncarnationMemory() {
  if (writing_) writing_->Await(kMemoryTimeout);
}

void IncarnationMemory::Learn(const std::string& cluster, uint32_t incarnation) {
  if (key_file_.empty() || cluster.empty() || incarnation <= std::max(Of(cluster), 1u) || writing_) return;
  writing_.emplace([file = key_file_, text = fmt::format("# Written by Shoal.\n{} = {}\n", cluster, incarnation)] {
    const std::filesystem::path path = WithIncarnation(OwnMemory(file));
    if (path.empty() || !MakeDirectories(RealFiles(), path.parent_path())) return;
    (void)ReplaceFile(RealFiles(), path.parent_path(), path.filename(), text);
  });
}

AddressMemory::AddressMemory(const ClusterKey& key, std::vector<Address> given)
    : given_(std::move(given)), secret_(key.last.value_or(key.bytes)) {
  if (key.file.empty()) return;
  const auto read = std::make_shared<std::vector<Address>>();
  if (DetachedCall([read, key, given = given_] { *read = ReadMemory(key, given); }).Await(kMemoryTimeout))
    members_ = *read;
}

AddressMemory::~AddressMemory() {
  if (writing_) writing_->Await(kMemoryTimeout);
}

void AddressMemory::Learn(const ClusterKey& key, const std::vector<Address>& members) {
  const auto is_given = [this](const Address& one) { return std::ranges::count(given_, one) > 0; };
  if (key.file.empty() || (members_.empty() && std::ranges::all_of(members, is_given))) return;
  if ((members == members_ && key.bytes == secret_) || (writing_ && !writing_->Await({}))) return;
  // A program uses the saved file only if it lists an address that the program was configured with. So keep former
  // metaservers' addresses in the file's "given" line: other programs on this machine may still be configured with one.
  std::vector<Address> leading = given_;
  for (const Address& former : std::exchange(members_, members)) {
    if (!is_given(former) && std::ranges::count(members, former) == 0) leading.push_back(former);
  }
  secret_ = key.bytes;
  writing_.emplace([key, given = std::move(leading), members] { WriteMemory(key, given, members); });
}

}  // namespace shoal
