// lossyfs: a FUSE file system in memory that forgets on demand what was not synced, as a machine does whose power is
// cut.
//
//   lossyfs MOUNTPOINT SOCKET [SIZE_MIB]   serves it (in the foreground), and commands on that unix socket
//   lossyfs do SOCKET COMMAND...           sends one:
//     cut none|random|prefix SEED            forgets
//     remount                                mounts it again, over the old mount, with another device number
//     sync                                   everything is durable
//     keep FILE COPY                         what a power cut at this moment would leave of a file is in a new one
//     fail read|write|sync ERRNO             so do all calls of that kind from now on; 0: no more
// It ends when it is unmounted.
//
// Before a cut, kill the processes that have files open there: what they hold is not taken from them.
#define FUSE_USE_VERSION 314
#include <fuse3/fuse_lowlevel.h>
#include <linux/falloc.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <mutex>
#include <ranges>
#include <sstream>
#include <thread>
#include <unordered_map>

#include "tests/fault/lossyfs/disk.h"

namespace shoal::lossy {
namespace {

constexpr double kForever = 1e6;  // the kernel caches; a cut tells it to forget

std::mutex mutex;  // guards what follows
ForgetfulDisk disk;
std::unordered_map<uint64_t, NodePtr> known{{1, disk.root()}};  // by the kernel
std::vector<fuse_session*> sessions;                            // the last one's mount covers the others
uint64_t size_bytes = 8ull << 30;
std::atomic<int> read_error = 0, write_error = 0, sync_error = 0;

NodePtr Get(fuse_ino_t ino) { return known.at(ino); }

struct stat StatOf(const Node& node) {
  struct stat st {};
  st.st_ino = node.id;
  st.st_mode = node.mode;
  st.st_nlink = S_ISDIR(node.mode) ? 2 : 1;
  st.st_uid = node.uid;
  st.st_gid = node.gid;
  st.st_size = static_cast<off_t>(node.now.size);
  st.st_blocks = static_cast<blkcnt_t>(node.now.pages.size() * (kPage / 512));
  st.st_blksize = kPage;
  st.st_mtim = st.st_ctim = st.st_atim = node.mtime;
  return st;
}

fuse_entry_param EntryOf(const NodePtr& node) {
  ++node->lookups;
  known[node->id] = node;
  fuse_entry_param entry{};
  entry.ino = node->id;
  entry.attr = StatOf(*node);
  entry.attr_timeout = entry.entry_timeout = kForever;
  return entry;
}

NodePtr Child(fuse_ino_t parent, const char* name) {
  auto directory = Get(parent);
  auto found = directory->names.find(name);
  return found == directory->names.end() ? nullptr : found->second;
}

void Init(void*, fuse_conn_info* conn) {
  conn->max_write = 1 << 20;
  conn->max_readahead = 1 << 20;
}

void Lookup(fuse_req_t req, fuse_ino_t parent, const char* name) {
  std::lock_guard lock(mutex);
  NodePtr node = Child(parent, name);
  if (!node) return void(fuse_reply_err(req, ENOENT));
  fuse_entry_param entry = EntryOf(node);
  fuse_reply_entry(req, &entry);
}

void ForgetOne(fuse_ino_t ino, uint64_t count) {
  NodePtr node = Get(ino);
  node->lookups -= count;
  if (node->lookups == 0) known.erase(ino);
}

void Forget(fuse_req_t req, fuse_ino_t ino, uint64_t count) {
  std::lock_guard lock(mutex);
  ForgetOne(ino, count);
  fuse_reply_none(req);
}

void ForgetMulti(fuse_req_t req, size_t count, fuse_forget_data* all) {
  std::lock_guard lock(mutex);
  for (size_t i = 0; i < count; ++i) ForgetOne(all[i].ino, all[i].nlookup);
  fuse_reply_none(req);
}

void GetAttr(fuse_req_t req, fuse_ino_t ino, fuse_file_info*) {
  std::lock_guard lock(mutex);
  struct stat st = StatOf(*Get(ino));
  fuse_reply_attr(req, &st, kForever);
}

void SetAttr(fuse_req_t req, fuse_ino_t ino, struct stat* attr, int what, fuse_file_info*) {
  std::lock_guard lock(mutex);
  NodePtr node = Get(ino);
  if (what & FUSE_SET_ATTR_SIZE) disk.Truncate(*node, static_cast<uint64_t>(attr->st_size));
  if (what & FUSE_SET_ATTR_MODE) node->mode = (node->mode & S_IFMT) | (attr->st_mode & 07777);
  if (what & FUSE_SET_ATTR_UID) node->uid = attr->st_uid;
  if (what & FUSE_SET_ATTR_GID) node->gid = attr->st_gid;
  if (what & FUSE_SET_ATTR_MTIME) node->mtime = attr->st_mtim;
  struct stat st = StatOf(*node);
  fuse_reply_attr(req, &st, kForever);
}

NodePtr MakeFor(fuse_req_t req, fuse_ino_t parent, const char* name, mode_t mode) {
  const fuse_ctx* caller = fuse_req_ctx(req);
  return disk.Make(Get(parent), name, mode, caller->uid, caller->gid);
}

void MakeDirectory(fuse_req_t req, fuse_ino_t parent, const char* name, mode_t mode) {
  std::lock_guard lock(mutex);
  fuse_entry_param entry = EntryOf(MakeFor(req, parent, name, S_IFDIR | (mode & 07777)));
  fuse_reply_entry(req, &entry);
}

void Create(fuse_req_t req, fuse_ino_t parent, const char* name, mode_t mode, fuse_file_info* info) {
  std::lock_guard lock(mutex);
  NodePtr node = Child(parent, name);
  if (node && info->flags & O_EXCL) return void(fuse_reply_err(req, EEXIST));
  if (!node) node = MakeFor(req, parent, name, S_IFREG | (mode & 07777));
  fuse_entry_param entry = EntryOf(node);
  fuse_reply_create(req, &entry, info);
}

void Remove(fuse_req_t req, fuse_ino_t parent, const char* name, bool directory) {
  std::lock_guard lock(mutex);
  NodePtr node = Child(parent, name);
  int error = !node ? ENOENT : directory && !node->names.empty() ? ENOTEMPTY : 0;
  if (error == 0) disk.Remove(Get(parent), name);
  fuse_reply_err(req, error);
}
void Unlink(fuse_req_t req, fuse_ino_t parent, const char* name) { Remove(req, parent, name, false); }
void RemoveDirectory(fuse_req_t req, fuse_ino_t parent, const char* name) { Remove(req, parent, name, true); }

void Rename(fuse_req_t req, fuse_ino_t parent, const char* name, fuse_ino_t to, const char* new_name, unsigned flags) {
  std::lock_guard lock(mutex);
  NodePtr node = Child(parent, name), replaced = Child(to, new_name);
  int error = flags ? EINVAL : !node ? ENOENT : replaced && !replaced->names.empty() ? ENOTEMPTY : 0;
  if (error == 0 && node != replaced) disk.Rename(Get(parent), name, Get(to), new_name);
  fuse_reply_err(req, error);
}

void Open(fuse_req_t req, fuse_ino_t, fuse_file_info* info) { fuse_reply_open(req, info); }

void Read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t offset, fuse_file_info*) {
  if (int error = read_error) return void(fuse_reply_err(req, error));
  std::string bytes(size, '\0');
  {
    std::lock_guard lock(mutex);
    size = disk.Read(*Get(ino), static_cast<uint64_t>(offset), bytes.data(), size);
  }
  fuse_reply_buf(req, bytes.data(), size);
}

void Write(fuse_req_t req, fuse_ino_t ino, const char* bytes, size_t size, off_t offset, fuse_file_info*) {
  if (int error = write_error) return void(fuse_reply_err(req, error));
  {
    std::lock_guard lock(mutex);
    disk.Write(*Get(ino), static_cast<uint64_t>(offset), bytes, size);
  }
  fuse_reply_write(req, size);
}

void Done(fuse_req_t req, fuse_ino_t, fuse_file_info*) { fuse_reply_err(req, 0); }

void Fsync(fuse_req_t req, fuse_ino_t ino, int data_only, fuse_file_info*) {
  if (int error = sync_error) return void(fuse_reply_err(req, error));
  std::lock_guard lock(mutex);
  disk.SyncBytes(*Get(ino));
  if (!data_only) disk.SyncNames(*Get(ino));
  fuse_reply_err(req, 0);
}

void FsyncDirectory(fuse_req_t req, fuse_ino_t ino, int, fuse_file_info*) {
  std::lock_guard lock(mutex);
  disk.SyncNames(*Get(ino));
  fuse_reply_err(req, 0);
}

void ReadDirectory(fuse_req_t req, fuse_ino_t ino, size_t size, off_t offset, fuse_file_info*) {
  std::lock_guard lock(mutex);
  NodePtr directory = Get(ino);
  std::string all;
  off_t at = 0;
  auto add = [&](const char* name, const Node& node) {
    if (++at <= offset) return true;
    struct stat st = StatOf(node);
    size_t length = fuse_add_direntry(req, nullptr, 0, name, nullptr, 0);
    if (all.size() + length > size) return false;
    all.resize(all.size() + length);
    fuse_add_direntry(req, all.data() + all.size() - length, length, name, &st, at);
    return true;
  };
  bool room = add(".", *directory) && add("..", *directory);
  for (auto entry = directory->names.begin(); room && entry != directory->names.end(); ++entry) {
    room = add(entry->first.c_str(), *entry->second);
  }
  fuse_reply_buf(req, all.data(), all.size());
}

void StatFs(fuse_req_t req, fuse_ino_t) {
  std::lock_guard lock(mutex);
  uint64_t pages = 0;
  for (const NodePtr& node : disk.All()) pages += node->now.pages.size();
  struct statvfs st {};
  st.f_bsize = st.f_frsize = kPage;
  st.f_blocks = size_bytes / kPage;
  st.f_bfree = st.f_bavail = st.f_blocks > pages ? st.f_blocks - pages : 0;
  st.f_files = st.f_ffree = st.f_favail = 1 << 20;
  st.f_namemax = 255;
  fuse_reply_statfs(req, &st);
}

void Fallocate(fuse_req_t req, fuse_ino_t ino, int mode, off_t offset, off_t length, fuse_file_info*) {
  if (mode != (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE)) return void(fuse_reply_err(req, EOPNOTSUPP));
  std::lock_guard lock(mutex);
  disk.PunchHole(*Get(ino), static_cast<uint64_t>(offset), static_cast<uint64_t>(length));
  fuse_reply_err(req, 0);
}

const fuse_lowlevel_ops kOps = [] {
  fuse_lowlevel_ops ops{};
  ops.init = Init;
  ops.lookup = Lookup;
  ops.forget = Forget;
  ops.forget_multi = ForgetMulti;
  ops.getattr = GetAttr;
  ops.setattr = SetAttr;
  ops.mkdir = MakeDirectory;
  ops.unlink = Unlink;
  ops.rmdir = RemoveDirectory;
  ops.rename = Rename;
  ops.open = Open;
  ops.create = Create;
  ops.read = Read;
  ops.write = Write;
  ops.flush = Done;
  ops.release = Done;
  ops.fsync = Fsync;
  ops.opendir = Open;
  ops.readdir = ReadDirectory;
  ops.releasedir = Done;
  ops.fsyncdir = FsyncDirectory;
  ops.statfs = StatFs;
  ops.fallocate = Fallocate;
  return ops;
}();

// The kernel forgets all that it may have cached: outside the mutex, as it may wait for requests of its own.
void Invalidate(fuse_session* session) {
  std::vector<NodePtr> nodes;
  std::vector<std::pair<uint64_t, std::string>> names;
  {
    std::lock_guard lock(mutex);
    for (auto& [id, node] : known) nodes.push_back(node);
    for (const NodePtr& node : nodes) {
      for (auto& [name, child] : node->names) names.emplace_back(node->id, name);
    }
  }
  for (auto& [id, name] : names) fuse_lowlevel_notify_inval_entry(session, id, name.c_str(), name.size());
  for (const NodePtr& node : nodes) fuse_lowlevel_notify_inval_inode(session, node->id, 0, 0);
}

std::string KeepCopy(const std::string& name, const std::string& copy) {
  std::lock_guard lock(mutex);
  const auto& names = disk.root()->names;
  auto file = names.find(name);
  if (file == names.end() || copy.empty() || names.contains(copy))
    return "error: keep FILE COPY, of which one is there";
  NodePtr from = file->second, to = disk.Make(disk.root(), copy, from->mode, from->uid, from->gid);
  to->now = to->synced = from->synced;
  return "ok";
}

std::string FailCalls(const std::string& call, const std::string& error) {
  auto* which = call == "read" ? &read_error : call == "write" ? &write_error : call == "sync" ? &sync_error : nullptr;
  if (!which || error.empty()) return "error: fail read|write|sync ERRNO";
  *which = std::atoi(error.c_str());
  return "ok";
}

[[noreturn]] void ServeUntilUnmounted(fuse_session* session) {
  const int result = fuse_session_loop(session);
  const std::lock_guard lock(mutex);
  for (fuse_session* each : sessions | std::views::reverse) fuse_session_unmount(each);
  _exit(result < 0 ? 1 : 0);  // other threads may be in accept or read
}

fuse_session* Mount(const char* mount_point) {
  const char* argv[] = {"lossyfs", "-o", "fsname=lossyfs,default_permissions"};
  fuse_args args = FUSE_ARGS_INIT(3, const_cast<char**>(argv));
  fuse_session* session = fuse_session_new(&args, &kOps, sizeof kOps, nullptr);
  if (!session || fuse_session_mount(session, mount_point) != 0) return nullptr;
  const std::lock_guard lock(mutex);
  return sessions.emplace_back(session);
}

std::string Command(const char* mount_point, const std::string& line) {
  fuse_session* const session = sessions.back();  // only this thread adds one
  std::istringstream in(line);
  std::string command, how, last;
  in >> command >> how >> last;
  if (command == "sync") {
    std::lock_guard lock(mutex);
    disk.SyncAll();
    return "ok";
  }
  if (command == "remount") {
    fuse_session* const next = Mount(mount_point);
    if (!next) return "error: can't mount";
    std::thread(ServeUntilUnmounted, next).detach();
    return "ok";
  }
  if (command == "keep") return KeepCopy(how, last);
  if (command == "fail") return FailCalls(how, last);
  bool known_way = how == "none" || how == "random" || how == "prefix";
  if (command != "cut" || !known_way || last.empty())
    return "error: cut none|random|prefix SEED, remount, sync, keep, fail";
  const uint64_t seed = strtoull(last.c_str(), nullptr, 10);
  Invalidate(session);
  ForgetfulDisk::CutResult result;
  {
    std::lock_guard lock(mutex);
    result = disk.Cut(how == "none" ? Keep::kNothing : how == "random" ? Keep::kRandom : Keep::kPrefix, seed);
  }
  Invalidate(session);
  return "ok: " + std::to_string(result.kept) + " of " + std::to_string(result.of) +
         " changes that were not synced are kept";
}

sockaddr_un AddressOf(const char* path) {
  sockaddr_un address{};
  address.sun_family = AF_UNIX;
  snprintf(address.sun_path, sizeof address.sun_path, "%s", path);
  return address;
}

void ServeCommands(const char* mount_point, int listener) {
  for (int fd; (fd = accept(listener, nullptr, nullptr)) >= 0; close(fd)) {
    char line[256] = {};
    if (read(fd, line, sizeof line - 1) <= 0) continue;
    std::string answer = Command(mount_point, line) + "\n";
    if (write(fd, answer.data(), answer.size()) < 0) perror("lossyfs: answer");
  }
}

int SendCommand(const char* path, const std::string& line) {
  int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_un address = AddressOf(path);
  if (connect(fd, reinterpret_cast<sockaddr*>(&address), sizeof address) != 0 ||
      write(fd, line.data(), line.size()) < 0) {
    perror("lossyfs: the socket");
    return 1;
  }
  char answer[256] = {};
  ssize_t n = read(fd, answer, sizeof answer - 1);
  fputs(answer, stdout);
  close(fd);
  return n > 2 && std::strncmp(answer, "ok", 2) == 0 ? 0 : 1;
}

int Serve(const char* mount_point, const char* socket_path) {
  disk.root()->uid = geteuid();
  disk.root()->gid = getegid();
  const int listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
  sockaddr_un address = AddressOf(socket_path);
  unlink(socket_path);
  if (bind(listener, reinterpret_cast<sockaddr*>(&address), sizeof address) != 0 || listen(listener, 4) != 0) {
    perror("lossyfs: the socket");
    return 1;
  }
  fuse_session* const session = Mount(mount_point);
  if (!session || fuse_set_signal_handlers(session) != 0) return 1;
  std::thread(ServeCommands, mount_point, listener).detach();
  ServeUntilUnmounted(session);
}

}  // namespace
}  // namespace shoal::lossy

int main(int argc, char** argv) {
  if (argc >= 4 && std::strcmp(argv[1], "do") == 0) {
    std::string line = argv[3];
    for (int i = 4; i < argc; ++i) line += std::string(" ") + argv[i];
    return shoal::lossy::SendCommand(argv[2], line);
  }
  if (argc < 3) {
    fprintf(stderr, "lossyfs MOUNTPOINT SOCKET [SIZE_MIB] | lossyfs do SOCKET cut none|random|prefix SEED\n");
    return 2;
  }
  if (argc > 3) shoal::lossy::size_bytes = strtoull(argv[3], nullptr, 10) << 20;
  return shoal::lossy::Serve(argv[1], argv[2]);
}
