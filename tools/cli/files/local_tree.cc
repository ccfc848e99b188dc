// LocalTree: the FileTree for this machine's own file systems.
#include <dirent.h>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/vfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>

#include "client/trees/copied.h"
#include "common/base/limits.h"
#include "common/os/host_name.h"
#include "tools/cli/ask_mount.h"
#include "tools/cli/cluster.h"
#include "tools/cli/files/interrupt.h"
#include "tools/cli/files/tree.h"

namespace shoal::cli {
namespace {

Error LastError() { return Error{CodeOfErrno(errno), std::strerror(errno)}; }

Status Done(int result) {
  if (result == 0) return {};
  return Fail(LastError());
}

int64_t Nanoseconds(const timespec& time) { return time.tv_sec * 1'000'000'000 + time.tv_nsec; }

timespec ToTimespec(const std::optional<int64_t>& ns) {
  constexpr int64_t kSecond = 1'000'000'000;
  if (!ns) return {.tv_sec = 0, .tv_nsec = UTIME_OMIT};
  const int64_t rest = (*ns % kSecond + kSecond) % kSecond;  // keeps the remainder non-negative for times before 1970
  return {.tv_sec = (*ns - rest) / kSecond, .tv_nsec = rest};
}

client::Attr ToAttr(const struct stat& st) {
  client::Attr attr;
  attr.inode = InodeId(st.st_ino);
  attr.mode = st.st_mode;
  attr.nlink = static_cast<uint32_t>(st.st_nlink);
  attr.uid = st.st_uid;
  attr.gid = st.st_gid;
  attr.rdev = st.st_rdev;
  attr.size = static_cast<uint64_t>(st.st_size);
  attr.allocated_bytes = static_cast<uint64_t>(st.st_blocks) * 512;
  attr.atime_ns = Nanoseconds(st.st_atim);
  attr.mtime_ns = Nanoseconds(st.st_mtim);
  attr.ctime_ns = Nanoseconds(st.st_ctim);
  return attr;
}

Result<Node> Look(TreePath path, bool follow) {
  struct stat st;
  if (fstatat(AT_FDCWD, path.Text().c_str(), &st, follow ? 0 : AT_SYMLINK_NOFOLLOW) != 0) return Fail(LastError());
  return Node{std::move(path), ToAttr(st), st.st_dev};
}

std::string Join(const Node& directory, const std::string& name) { return directory.path.Below(name).Text(); }

// Returns the uuid of the cluster whose mount holds `node`, or "" if it is not on a Shoal mount. Queries the mount
// through the node, or through the nearest directory above it that can be opened.
std::string MountedCluster(const Node& node) {
  std::filesystem::path at = node.path.Text();
  std::error_code failed;
  at = std::filesystem::canonical(node.IsLink() ? at.parent_path() / "." : at, failed);
  for (struct stat st; !failed && stat(at.c_str(), &st) == 0 && st.st_dev == node.device; at = at.parent_path()) {
    constexpr long kFuseMagic = 0x65735546;  // FUSE_SUPER_MAGIC, which linux/magic.h lacks before Linux 5.17
    struct statfs system;
    if (statfs(at.c_str(), &system) != 0 || system.f_type != kFuseMagic) break;
    const bool plain = S_ISDIR(st.st_mode) || S_ISREG(st.st_mode);
    if (const Descriptor file(plain ? open(at.c_str(), O_RDONLY | O_CLOEXEC) : -1); file) {
      const auto info = MountInfoOf(file);
      return info ? info->cluster_uuid : "";
    }
    if (!at.has_relative_path()) break;
  }
  return {};
}

// An open local file. If `stream` is true, the file is a pipe or device, so Read reads sequentially and ignores its
// offset.
class LocalFile : public OpenFile {
 public:
  LocalFile(int fd, bool stream) : fd_(fd), stream_(stream) {}
  ~LocalFile() override { (void)CloseNow(); }

  Result<Buffer> Read(uint64_t offset, size_t length) override {
    Buffer data = Buffer::Allocate(length);
    size_t done = 0;
    while (done < length) {
      uint8_t* to = data.mutable_data() + done;
      const ssize_t n = stream_ ? read(fd_, to, length - done) : pread(fd_, to, length - done, At(offset + done));
      if (n == 0) break;
      if (n < 0 && errno == EINTR && !Interrupted()) continue;
      if (n < 0) return Fail(LastError());
      done += static_cast<size_t>(n);
    }
    return data.Slice(0, done);
  }

  Status Write(uint64_t offset, Buffer data) override {
    for (size_t done = 0; done < data.size();) {
      const ssize_t n = pwrite(fd_, data.data() + done, data.size() - done, At(offset + done));
      if (n < 0 && errno == EINTR && !Interrupted()) continue;
      if (n < 0) return Fail(LastError());
      done += static_cast<size_t>(n);
    }
    return {};
  }

  Status Truncate(uint64_t size) override { return Done(ftruncate(fd_, At(size))); }

  Result<uint64_t> FindData(uint64_t offset, uint64_t size) override {
    const off_t found = lseek(fd_, At(offset), SEEK_DATA);
    if (found >= 0) return static_cast<uint64_t>(found);
    // ENXIO means that only a hole follows. After any other error, assume that there is data at `offset`.
    return errno == ENXIO ? size : offset;
  }

  Result<client::Attr> Stat() override {
    struct stat st;
    if (fstat(fd_, &st) != 0) return Fail(LastError());
    return ToAttr(st);
  }

  Status Flush() override { return {}; }

  Result<bool> Lock(bool wait) override {
    if (flock(fd_, LOCK_EX | (wait ? 0 : LOCK_NB)) == 0) return true;
    if (errno == EWOULDBLOCK) return false;
    return Fail(LastError());
  }

  Status Close() override { return CloseNow(); }

 private:
  static off_t At(uint64_t offset) { return static_cast<off_t>(offset); }
  Status CloseNow() {
    const int fd = std::exchange(fd_, -1);
    return fd < 0 ? Status() : Done(close(fd));
  }

  int fd_;
  const bool stream_;
};

class LocalTree : public FileTree {
 public:
  // Returns an id that changes at each reboot, since a reboot may have lost unsynced writes.
  std::string Epoch(bool) override { return MachineId(); }
  const client::Cred& Caller() const override { return caller_; }
  std::string ClusterOf(const Node& node) const override { return MountedCluster(node); }

  Result<Node> Find(const std::string& path, bool follow) override { return Look(TreePath(path), follow); }

  Result<Node> Child(const Node& directory, const std::string& name) override {
    return Look(directory.path.Below(name), false);
  }

  Result<std::vector<Node>> List(const Node& directory) override {
    const std::unique_ptr<DIR, int (*)(DIR*)> open(opendir(directory.path.Text().c_str()), closedir);
    if (!open) return Fail(LastError());
    std::vector<Node> nodes;
    for (;;) {
      errno = 0;
      const dirent* entry = readdir(open.get());
      if (!entry && errno != 0) return Fail(LastError());
      if (!entry) break;
      const std::string name = entry->d_name;
      if (name == "." || name == "..") continue;
      Result<Node> node = Child(directory, name);
      if (!node && node.error().code == ErrorCode::kNotFound) continue;  // the entry was removed after it was listed
      if (!node) return Fail(std::move(node).error());
      nodes.push_back(std::move(*node));
    }
    std::ranges::sort(nodes, {}, [](const Node& node) -> const std::string& { return node.path.last(); });
    return nodes;
  }

  Result<std::string> Readlink(const Node& link) override {
    std::string target(kMaxSymlink + 1, '\0');
    const ssize_t size = readlink(link.path.Text().c_str(), target.data(), target.size());
    if (size < 0) return Fail(LastError());
    target.resize(static_cast<size_t>(size));
    return target;
  }

  Result<std::unique_ptr<OpenFile>> Open(Node& node) override {
    const int fd = open(node.path.Text().c_str(), O_RDONLY | O_CLOEXEC | O_NOCTTY);
    if (fd < 0) return Fail(LastError());
    std::unique_ptr<OpenFile> file = std::make_unique<LocalFile>(fd, !node.IsFile());
    TRY_ASSIGN(node.attr, file->Stat());
    return file;
  }

  Result<Created> Create(const Node& directory, const std::string& name) override {
    const std::string path = Join(directory, name);
    constexpr int kFlags = O_RDWR | O_CLOEXEC | O_NOFOLLOW;
    int fd = open(path.c_str(), kFlags | O_CREAT | O_EXCL, client::kUnfinishedFileMode);
    const bool made = fd >= 0;
    if (!made && errno == EEXIST) fd = open(path.c_str(), kFlags);
    if (fd < 0) return Fail(LastError());
    Created created{Node{directory.path.Below(name), {}, 0}, std::make_unique<LocalFile>(fd, false), made};
    struct stat st;
    if (fstat(fd, &st) != 0) return Fail(LastError());
    // Refuse an existing file of another user. In a directory like /tmp, they may have planted it to read or alter the
    // copy.
    if (st.st_uid != geteuid() && !made) return Fail(ErrorCode::kExists);
    created.node.attr = ToAttr(st);
    created.node.device = st.st_dev;
    return created;
  }

  Result<Node> Mkdir(const Node& directory, const std::string& name, uint32_t mode, uint32_t umask) override {
    const std::string path = Join(directory, name);
    TRY(Done(mkdir(path.c_str(), mode & ~umask)));
    return Child(directory, name);
  }

  Result<Node> Symlink(const Node& directory, const std::string& name, const std::string& target) override {
    const std::string path = Join(directory, name);
    TRY(Done(symlink(target.c_str(), path.c_str())));
    return Child(directory, name);
  }

  Result<Node> Mknod(const Node& directory, const std::string& name, const client::Attr& like) override {
    const std::string path = Join(directory, name);
    TRY(Done(mknod(path.c_str(), (like.mode & S_IFMT) | client::kUnfinishedFileMode, like.rdev)));
    return Child(directory, name);
  }

  Status Link(const Node& existing, const Node& directory, const std::string& name) override {
    return Done(linkat(AT_FDCWD, existing.path.Text().c_str(), AT_FDCWD, Join(directory, name).c_str(), 0));
  }

  Status Rename(const Node& directory, const std::string& name, const Node& new_directory, const std::string& new_name,
                bool replace) override {
    return Done(renameat2(AT_FDCWD, Join(directory, name).c_str(), AT_FDCWD, Join(new_directory, new_name).c_str(),
                          replace ? 0 : RENAME_NOREPLACE));
  }

  Status Remove(const Node& directory, const std::string& name, bool is_directory) override {
    return Done(unlinkat(AT_FDCWD, Join(directory, name).c_str(), is_directory ? AT_REMOVEDIR : 0));
  }

  Status SetAttr(const Node& node, const client::AttrChange& change) override {
    const std::string text = node.path.Text();
    const char* path = text.c_str();
    constexpr uint32_t kSame = ~0u;
    if ((change.uid || change.gid) && lchown(path, change.uid.value_or(kSame), change.gid.value_or(kSame)) != 0)
      return Fail(LastError());
    if (change.mode && !node.IsLink() && chmod(path, *change.mode) != 0 && errno != EPERM)
      return Fail(LastError());  // chmod's EPERM is ignored above, since file systems such as FAT have no modes
    const timespec times[2] = {ToTimespec(change.atime_ns), ToTimespec(change.mtime_ns)};
    return Done(utimensat(AT_FDCWD, path, times, AT_SYMLINK_NOFOLLOW));
  }

  Result<Xattrs> ReadXattrs(const Node& node) override {
    Xattrs all;
    const std::string text = node.path.Text();
    const char* path = text.c_str();
    const ssize_t size = llistxattr(path, nullptr, 0);
    if (size <= 0) return all;
    std::string names, value(kMaxXattrValue, '\0');
    names.resize(kMaxXattrList);
    names.resize(static_cast<size_t>(std::max<ssize_t>(0, llistxattr(path, names.data(), names.size()))));
    for (size_t at = 0; at < names.size();) {
      const std::string name = names.c_str() + at;
      at += name.size() + 1;
      // Skip "system." attributes other than POSIX ACLs, such as NFS's ACLs: they mean nothing in another file system.
      if (name.starts_with("system.") && !name.starts_with("system.posix_acl_")) continue;
      const ssize_t length = lgetxattr(path, name.c_str(), value.data(), value.size());
      if (length < 0 && errno == ENODATA) continue;  // the attribute was removed after it was listed
      if (length < 0) return Fail(LastError());
      all.emplace_back(name, value.substr(0, static_cast<size_t>(length)));
    }
    std::ranges::sort(all);
    return all;
  }

  Status SetXattr(const Node& node, const std::string& name, const std::string& value) override {
    return Done(lsetxattr(node.path.Text().c_str(), name.c_str(), value.data(), value.size(), 0));
  }

  Status RemoveXattr(const Node& node, const std::string& name) override {
    return Done(lremovexattr(node.path.Text().c_str(), name.c_str()));
  }

 private:
  const client::Cred caller_ = Cluster::Self();
};

}  // namespace

std::unique_ptr<FileTree> MakeLocalTree() { return std::make_unique<LocalTree>(); }

std::unique_ptr<OpenFile> OpenStandardInput() {
  return std::make_unique<LocalFile>(fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0), true);
}

}  // namespace shoal::cli
