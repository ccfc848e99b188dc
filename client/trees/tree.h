// FileTree: the files of a cluster, or of this machine, as the Copier and the commands on files use them.
#pragma once

#include <sys/stat.h>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/base/attr.h"
#include "client/trees/copied.h"
#include "client/trees/tree_path.h"
#include "common/base/buffer.h"
#include "common/base/clock.h"
#include "common/base/result.h"

namespace shoal::trees {

using client::TreePath;

// The last name of a path: "" of "/".
std::string NameOf(const std::string& path);
// Whether what NameOf gave can be made or removed.
inline bool IsName(const std::string& name) { return !name.empty() && name != "." && name != ".."; }
// Whether the file system has answered so, as opposed to servers that are away or damaged.
inline bool IsAboutPath(const Error& error) { return error.code < ErrorCode::kIo; }

// Something that exists: where, and what it was like when it was looked at. A plain value.
struct Node {
  TreePath path;
  client::Attr attr;
  uint64_t device = 0;  // of this machine; a cluster is one
  InodeId listed_in{};  // in a cluster, if it is from List

  std::string Name() const { return NameOf(path.last()); }
  bool IsDirectory() const { return S_ISDIR(attr.mode); }
  bool IsFile() const { return S_ISREG(attr.mode); }
  bool IsLink() const { return S_ISLNK(attr.mode); }
  bool IsSame(const Node& other) const { return device == other.device && attr.inode == other.attr.inode; }
};

// An open file. Owner: whoever opened it; one thread at a time. Errors: as FileTree's.
class OpenFile {
 public:
  virtual ~OpenFile() = default;  // closes; an error of that is lost
  // Fewer bytes than `length` (at most 1 MiB) only at the end of the file.
  virtual Result<Buffer> Read(uint64_t offset, size_t length) = 0;
  // Copies to the same offset of another file without this process; gives how much, as Read. Nothing: it can't.
  virtual Result<std::optional<uint64_t>> CopyTo(OpenFile&, uint64_t /*offset*/, uint64_t /*length*/) {
    return std::nullopt;
  }
  // Gives an empty file all chunks of this one, as of one instant. Gives how many bytes those are.
  virtual Result<uint64_t> CloneTo(OpenFile&) { return Fail(ErrorCode::kNotSupported); }
  virtual Status Write(uint64_t offset, Buffer data) = 0;
  virtual Status Truncate(uint64_t size) = 0;
  // Where data begins at or after `offset`; `size` (the file's): nowhere.
  virtual Result<uint64_t> FindData(uint64_t offset, uint64_t size) = 0;
  virtual Result<client::Attr> Stat() = 0;
  // Then others can read what was written.
  virtual Status Flush() = 0;
  // Takes the exclusive lock of flock(2), until Close. False: somebody else has it, and `wait` is not set.
  virtual Result<bool> Lock(bool wait) = 0;
  virtual Status Close() = 0;
};

// Names in it are bytes, and no link is followed, except by Find. Owner: the caller; any thread may call any function.
// Errors: codes of common/base/result.h; Why says them as the coreutils do.
class FileTree {
 public:
  // What Create gives. `made`: it did not exist.
  struct Created {
    Node node;
    std::unique_ptr<OpenFile> file;
    bool made = false;
  };
  using Xattrs = client::Xattrs;

  virtual ~FileTree() = default;
  // Which cluster it is; "": this machine.
  virtual std::string Id() const { return {}; }
  // On whose behalf it is used.
  virtual const client::Cred& Caller() const = 0;
  // In which cluster a node lies, also through a mount; "": in none.
  virtual std::string ClusterOf(const Node&) const { return Id(); }
  // By the clock that gives files their times.
  virtual int64_t Now() { return WallClock(); }
  // The same text as before: all that was written since is still there, synced or not. Another one: a power cut may
  // have taken some of it. Empty: not known. `sure`: waits until servers that have lost something have told so.
  virtual std::string Epoch(bool sure) = 0;
  // Whether Said leaves its errors as they are, for a caller that names the path itself.
  virtual bool HasBareErrors() const { return false; }
  // A path of this tree as people write it.
  virtual std::string Prefix() const { return {}; }
  std::string Shown(const std::string& path) const { return Prefix() + path; }
  std::string Shown(const Node& node) const { return Shown(node.path.Text()); }

  virtual Result<Node> Find(const std::string& path, bool follow) = 0;
  virtual Result<Node> Child(const Node& directory, const std::string& name) = 0;
  // All but "." and "..", by name; or an error, never a part.
  virtual Result<std::vector<Node>> List(const Node& directory) = 0;
  virtual Result<std::string> Readlink(const Node& link) = 0;
  // To read. The node's attributes are then those that the open file has.
  virtual Result<std::unique_ptr<OpenFile>> Open(Node& node) = 0;

  // To read and write; only the owner may use a new one. What exists is opened as it is.
  virtual Result<Created> Create(const Node& directory, const std::string& name) = 0;
  virtual Result<Node> Mkdir(const Node& directory, const std::string& name, uint32_t mode, uint32_t umask) = 0;
  virtual Result<Node> Symlink(const Node& directory, const std::string& name, const std::string& target) = 0;
  // A pipe, socket or device like this one.
  virtual Result<Node> Mknod(const Node& directory, const std::string& name, const client::Attr& like) = 0;
  virtual Status Link(const Node& existing, const Node& directory, const std::string& name) = 0;
  virtual Status Rename(const Node& directory, const std::string& name, const Node& new_directory,
                        const std::string& new_name, bool replace) = 0;
  virtual Status Remove(const Node& directory, const std::string& name, bool is_directory) = 0;
  // What could not be removed, and why. A plain value.
  struct Left {
    std::string path;
    Error error;
  };
  // A directory with all that is in it, which the file system does by itself. `removed` counts the names.
  virtual Result<std::vector<Left>> RemoveAll(const Node& /*directory*/, const std::string& /*name*/,
                                              const Node& /*node*/, uint64_t* /*removed*/) {
    return Fail(ErrorCode::kNotSupported);
  }
  // Moves by copying what Rename refuses with kCrossDevice. An error says why the new name was not made.
  virtual Result<std::vector<Left>> MoveAcross(const Node& /*directory*/, const std::string& /*name*/,
                                               const Node& /*new_directory*/, const std::string& /*new_name*/,
                                               bool /*replace*/) {
    return Fail(ErrorCode::kNotSupported);
  }
  // What is below a directory, by its quota. A plain value.
  struct Counted {
    uint64_t bytes = 0, allocated_bytes = 0;
    std::vector<InodeId> above;  // includes all directories above it that have a quota
  };
  // Nothing: it has to be walked.
  virtual std::optional<Counted> CountedBelow(const Node& /*directory*/) { return std::nullopt; }
  // Owner, mode and times. A file system that has no modes ignores them.
  virtual Status SetAttr(const Node& node, const client::AttrChange& change) = 0;
  // With ACLs, and sorted; none where there can't be any.
  virtual Result<Xattrs> ReadXattrs(const Node& node) = 0;
  virtual Status SetXattr(const Node& node, const std::string& name, const std::string& value) = 0;
  virtual Status RemoveXattr(const Node& node, const std::string& name) = 0;
};

// A path for messages, which is put together only if there is one. A plain value.
struct Where {
  const FileTree* tree = nullptr;
  TreePath path;
  std::string Shown() const { return tree->Shown(path.Text()); }
};

// The reason as the coreutils say it: "No such file or directory".
std::string Why(const Error& error);
// What went wrong with a file, as the coreutils say it: "error writing 'x': No space left on device".
Error Said(const std::string& what, const Where& path, const Error& error);

// Where the last name of a path is, or would be. A plain value.
struct Spot {
  Node directory;
  std::string name;
};
Result<Spot> FindSpot(FileTree& tree, const std::string& path);

}  // namespace shoal::trees
