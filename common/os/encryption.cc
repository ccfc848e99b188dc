#include "common/os/encryption.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/ioctl.h>
#include <sys/stat.h>

#include <array>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <optional>
#include <thread>

#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/os/descriptor.h"

namespace shoal {
namespace {

// From <linux/fscrypt.h> of Linux 5.4, which the portable build's headers lack.
struct FscryptPolicy {  // fscrypt_get_policy_ex_arg, with a fscrypt_policy_v2
  uint64_t size = 24;
  uint8_t version = 0;
  std::array<uint8_t, 7> modes{};
  std::array<uint8_t, 16> key{};
};
struct FscryptKeyStatus {  // fscrypt_get_key_status_arg
  uint32_t type = 2;       // FSCRYPT_KEY_SPEC_TYPE_IDENTIFIER
  uint32_t padding = 0;
  std::array<uint8_t, 16> key{};
  std::array<uint8_t, 40> reserved{};
  uint32_t status = 0;
  std::array<uint32_t, 15> more{};
};
static_assert(sizeof(FscryptPolicy) == 32 && sizeof(FscryptKeyStatus) == 128);
constexpr unsigned long kGetFscryptPolicy = _IOWR('f', 22, uint8_t[9]);
constexpr unsigned long kGetFscryptKeyStatus = _IOWR('f', 26, FscryptKeyStatus);
constexpr uint32_t kFscryptKeyPresent = 2;

struct EncryptedDirectory {
  std::string path;
  Descriptor open;
  std::optional<std::array<uint8_t, 16>> key;  // the key's identifier, for version 2 policies
  const EncryptedDirectory* next = nullptr;    // next in the list of watched directories
};

// Head of the list of directories that ExitIfLocked checks. Its entries are never freed.
std::atomic<const EncryptedDirectory*> watched_for_locking{nullptr};

// Returns the nearest existing directory at or above `path`, if it is encrypted. It walks up because no name can be
// found below a locked directory.
std::optional<EncryptedDirectory> FindEncrypted(std::string path) {
  struct statx st {};
  while (statx(AT_FDCWD, path.c_str(), 0, 0, &st) != 0) {
    const size_t slash = path.rfind('/');
    if (errno != ENOENT || slash == 0 || slash == std::string::npos) return std::nullopt;
    path.resize(slash);
  }
  if (!(st.stx_attributes & STATX_ATTR_ENCRYPTED)) return std::nullopt;
  EncryptedDirectory found{path, Descriptor(open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)), std::nullopt};
  if (!found.open) return std::nullopt;
  FscryptPolicy policy;
  if (ioctl(found.open.get(), kGetFscryptPolicy, &policy) == 0 && policy.version == 2) found.key = policy.key;
  return found;
}

// Returns whether the encrypted directory is locked. It also counts as locked if the key's removal is incomplete, in
// which state only the files that were already open stay usable.
bool IsKeyMissing(const EncryptedDirectory& directory) {
  if (!directory.key) {
    const int probe = open(directory.path.c_str(), O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
    const bool missing = probe < 0 && errno == ENOKEY;
    const Descriptor closes(probe);
    return missing;
  }
  FscryptKeyStatus query{.key = *directory.key};
  return ioctl(directory.open.get(), kGetFscryptKeyStatus, &query) == 0 && query.status != kFscryptKeyPresent;
}

std::string HowToUnlock(const EncryptedDirectory& directory) {
  return fmt::format("fscrypt unlock {} --key=FILE", Quoted(directory.path));
}

}  // namespace

Status CheckUnlocked(const std::string& path) {
  const std::optional<EncryptedDirectory> found = FindEncrypted(path);
  if (!found || !IsKeyMissing(*found)) return {};
  return Fail(
      ErrorCode::kAccessDenied,
      fmt::format("the data directory {} is encrypted and locked: unlock it first: {}", path, HowToUnlock(*found)));
}

void WatchForLocking(const std::string& path) {
  std::optional<EncryptedDirectory> found = FindEncrypted(path);
  if (!found || !found->key) return;
  auto* directory = new EncryptedDirectory(std::move(*found));
  while (!watched_for_locking.compare_exchange_weak(directory->next, directory)) {
  }
  if (directory->next) return;
  // Check once a second whether a directory was locked. Otherwise an idle server would keep its files open, and fscrypt
  // can't finish locking a directory while files in it are open.
  std::thread([] {
    for (;; std::this_thread::sleep_for(std::chrono::seconds(1))) ExitIfLocked();
  }).detach();
}

// Uses _exit, because an orderly stop would have to write to the locked directory. That is no worse than a kill, in
// which a server loses nothing that it has acknowledged.
void ExitIfLocked() {
  const int error = errno;
  for (const EncryptedDirectory* directory = watched_for_locking; directory; directory = directory->next) {
    if (!IsKeyMissing(*directory)) continue;
    LogError("stopping, because the encrypted directory {} was locked. Before the next start, unlock it: {}",
             directory->path, HowToUnlock(*directory));
    _exit(1);
  }
  errno = error;
}

}  // namespace shoal
