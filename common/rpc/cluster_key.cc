// Creates, parses, loads and saves the cluster's key file, and reloads it when it changes.
#include <fcntl.h>
#include <openssl/rand.h>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <cerrno>
#include <cstdio>
#include <filesystem>

#include "common/base/held_file.h"
#include "common/base/ini.h"
#include "common/base/limits.h"
#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/base/saved_text.h"
#include "common/base/secrets.h"
#include "common/os/descriptor.h"
#include "common/os/files.h"
#include "common/rpc/client_key.h"
#include "common/rpc/hex.h"
#include "common/rpc/openssl_call.h"
#include "common/rpc/rpc.h"

namespace shoal {
namespace {

constexpr size_t kMaxKeyFile = 64 << 10;  // bytes
constexpr Duration kLookEvery = 1s;       // how often to check whether the key file has changed

std::string_view ViewOf(const ClusterKey::Secret& secret) {
  return {reinterpret_cast<const char*>(secret.data()), secret.size()};
}

// Parses one `name = value` line of a key file into `key`.
Status ParseKeySetting(std::string_view line, ClusterKey& key) {
  const size_t equals = line.find('=');
  std::string name(TrimSpace(line.substr(0, equals)));
  std::ranges::transform(name, name.begin(), [](unsigned char c) { return std::tolower(c); });
  const std::vector<std::string> words = SplitList(line.substr(equals + 1));
  if (name == "meta") {
    for (const std::string& word : words) {
      TRY_ASSIGN(Address address, Address::Parse(word, kMetaPort));
      key.meta.push_back(std::move(address));
    }
    return {};
  }
  if (name == "plain") {
    TRY_ASSIGN(key.plain, PlainNetworks::Parse(words));
    return {};
  }
  const std::string_view value = TrimSpace(line.substr(equals + 1));
  if (name == "next" || name == "last") {
    if (ParseHex(value, (name == "next" ? key.next : key.last).emplace())) return {};
    return Fail(ErrorCode::kInvalidArgument, "'" + name + "' has 64 hexadecimal digits");
  }
  if (name == "identity") {
    const std::optional<std::string> identity = FromHex(value);
    if (!identity || identity->empty()) return Fail(ErrorCode::kInvalidArgument, "'identity' has hexadecimal digits");
    key.identity = *identity;
    return {};
  }
  if (std::ranges::find(kAboutClient, name) != std::end(kAboutClient)) {
    key.about.emplace_back(name, value);
    return {};
  }
  return Fail(ErrorCode::kInvalidArgument,
              "a key file of this version has 'meta' and 'plain', but no '" + WithoutSecrets(name) + "'");
}

Error KeyError(int error, const std::string& path) {
  Error why = ErrnoError(error, "cannot read the cluster key " + path);
  if (why.code == ErrorCode::kNotFound) {
    why.message +=
        " (ask the administrator for a key, made with 'shoal key client NAME', and name its file in the "
        "setting 'key'; only for a new cluster: shoal key create " +
        Quoted(path) + ")";
  }
  if (why.code != ErrorCode::kAccessDenied) return why;
  if (const passwd* servers = getpwnam("shoal"); servers && servers->pw_uid == geteuid()) {
    why.message += " (servers run as the user shoal, who must own it: chown shoal: " + Quoted(path) + ")";
  } else {
    why.message += " (only its owner can read it; ask the administrator for a client key: shoal key client NAME)";
  }
  return why;
}

}  // namespace

Result<ClusterKey> ClusterKey::Parse(std::string_view bytes, const std::string& source) {
  TRY(CheckCrypto());
  TRY_ASSIGN(const std::string text, SavedText(bytes, source));
  ClusterKey key;
  bool found = false;
  int number = 0;
  for (size_t at = 0; at < text.size(); ++number) {
    const size_t end = std::min(text.find('\n', at), text.size());
    const std::string_view line = TrimSpace(std::string_view(text).substr(at, end - at));
    at = end + 1;
    if (const size_t space = line.rfind(' '); line.starts_with(kRouteLine) && space > kRouteLine.size()) {
      key.route.from = line.substr(kRouteLine.size(), space - kRouteLine.size());
      key.route.to = line.substr(space + 1);
    }
    if (line.empty() || line.starts_with('#')) continue;
    if (line.find('=') != line.npos) {
      if (Status setting = ParseKeySetting(line, key); !setting)
        return Fail(setting.error().code,
                    source + ":" + std::to_string(number + 1) + ": " + WithoutSecrets(setting.error().message));
      continue;
    }
    if (found || !ParseHex(line, key.bytes)) {
      found = false;
      break;
    }
    found = true;
  }
  if (found) return key;
  return Fail(
      ErrorCode::kInvalidArgument,
      source + " is not a cluster key (64 hexadecimal digits): copy it again from another server of the cluster");
}

Result<ClusterKey> ClusterKey::Load(const std::string& path) {
  int fd = open(HeldPath(path).c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return Fail(KeyError(errno, path));
  const Descriptor closer(fd);
  struct stat st {};
  if (fstat(fd, &st) != 0) return Fail(KeyError(errno, path));
  std::string bytes(kMaxKeyFile, '\0');
  size_t size = 0;
  for (ssize_t n = 1; n > 0 && size < bytes.size(); size += static_cast<size_t>(n)) {
    n = read(fd, bytes.data() + size, bytes.size() - size);
    if (n < 0) return Fail(KeyError(errno, path));
  }
  TRY_ASSIGN(ClusterKey key, Parse(std::string_view(bytes).substr(0, size), path));
  // Refuse a key file that other users can access. Group read is allowed, because Kubernetes makes a Secret readable to
  // the pod's fsGroup.
  if (st.st_mode & (S_IWGRP | S_IRWXO)) {
    const char* how = st.st_mode & S_IROTH ? " is readable by" : " is open to";
    return Fail(ErrorCode::kInvalidArgument,
                "the cluster key " + path + how + " other users: run chmod 600 " + Quoted(path));
  }
  std::error_code ignored;
  key.file = std::filesystem::absolute(path, ignored);  // absolute, since the working directory may change
  return key;
}

ClusterKey ClusterKey::Random() {
  const rpc_internal::OpenSslCall call;
  ClusterKey key;
  CHECK(RAND_bytes(key.bytes.data(), static_cast<int>(key.bytes.size())) == 1);
  return key;
}

Result<ClusterKey> ClusterKey::Create(const std::string& path) {
  TRY(CheckCrypto());
  const ClusterKey key = Random();
  TRY(key.Save(path));
  return key;
}

std::string ClusterKey::ToText() const {
  std::string text = ToHex(ViewOf(bytes)) + "\n", addresses;
  if (next) text += "next = " + ToHex(ViewOf(*next)) + "\n";
  if (last) text += "last = " + ToHex(ViewOf(*last)) + "\n";
  for (const auto& [name, value] : about) text += name + " = " + value + "\n";
  if (!identity.empty()) text += "identity = " + ToHex(identity) + "\n";
  for (const Address& address : meta) addresses += (addresses.empty() ? "" : ", ") + address.ToString();
  if (!meta.empty()) text += "meta = " + addresses + "\n";
  if (plain != PlainNetworks()) text += "plain = " + plain.ToString() + "\n";
  return text;
}

Status ClusterKey::Save(const std::string& path, bool replace) const {
  const std::string text = ToText(), written = replace ? path + ".new" : path;
  const auto fail = [&](int error) {
    return Fail(
        ErrnoError(error, "cannot " + std::string(replace ? "replace" : "create") + " the cluster key " + path));
  };
  struct stat old {};
  const bool replaces = replace && stat(path.c_str(), &old) == 0;
  if (replace) unlink(written.c_str());  // remove a temporary file left by a process that was killed
  int fd = open(written.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  if (fd < 0) return fail(errno);
  const Descriptor closer(fd);
  // When root replaces the file, give the new one the old owner before the rename, since servers that run as that user
  // may reread it at any moment.
  if (replaces && geteuid() == 0 && fchown(fd, old.st_uid, old.st_gid) != 0) {
    const int error = errno;
    unlink(written.c_str());
    return fail(error);
  }
  if (write(fd, text.data(), text.size()) != static_cast<ssize_t>(text.size()) || fsync(fd) != 0 ||
      (replace && rename(written.c_str(), path.c_str()) != 0)) {
    const int error = errno;
    unlink(written.c_str());
    return fail(error);
  }
  const std::string directory = std::filesystem::path(path).parent_path();
  return RealFiles().SyncDirectory(directory.empty() ? "." : directory);
}

ClusterKey ClusterKey::ForTest() {
  ClusterKey key;
  key.bytes.fill(0x5a);
  return key;
}

// ---- which cluster this process belongs to ----

std::string RpcContext::cluster() const {
  std::lock_guard lock(mutex_);
  return cluster_uuid.empty() ? learned_cluster_ : cluster_uuid;
}

void RpcContext::BelongTo(const std::string& uuid) {
  std::lock_guard lock(mutex_);
  if (learned_cluster_.empty()) learned_cluster_ = uuid;
}

// ---- reloading a key file that changes while the process runs ----

std::shared_ptr<const ClusterKey> RpcContext::current_key() const {
  std::lock_guard lock(mutex_);
  if (newer_key_) return newer_key_;
  return {std::shared_ptr<const void>(), &key};  // non-owning pointer: `key` lives as long as this context
}

void RpcContext::RefreshKey(bool now) {
  if (key.file.empty()) return;
  std::lock_guard lock(mutex_);
  const SteadyTime time = std::chrono::steady_clock::now();
  if (!now && time - key_looked_at_ < kLookEvery) return;
  key_looked_at_ = time;
  struct stat st {};
  if (stat(HeldPath(key.file).c_str(), &st) != 0) return;
  // Detect a change by inode number and ctime. Unlike mtime, ctime also changes with the owner and mode.
  const std::pair<uint64_t, int64_t> file{st.st_ino, st.st_ctim.tv_sec * 1'000'000'000 + st.st_ctim.tv_nsec};
  if (file == key_file_) return;
  Result<ClusterKey> read = ClusterKey::Load(key.file);
  if (read) key_file_ = file;  // after a failed load, the next check tries again
  const ClusterKey& old = newer_key_ ? *newer_key_ : key;
  if (!read || !HasSameOwner(old, *read)) {
    if (std::exchange(refused_file_, file) == file) return;
    LogWarning("the key file {} was changed, and the key of before stays in use: {}", key.file,
               read ? "the new one is another cluster's, or another client's" : read.error().message);
    return;
  }
  if (read->bytes == old.bytes && read->next == old.next && read->last == old.last) return;
  // The metaserver addresses and the unencrypted networks are read only at startup, so keep the original values.
  read->meta = key.meta;
  read->plain = key.plain;
  newer_key_ = std::make_shared<const ClusterKey>(std::move(*read));
  LogInfo("the key file {} was read again", key.file);
}

}  // namespace shoal
