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

// Returns the last component of a path, or "" for "/".
std::string NameOf(const std::string& path);
// Returns whether a path component can be created or removed, which "", "." and ".." can't.
inline bool IsName(const std::string& name) { return !name.empty() && name != "." && name != ".."; }
// Returns whether the error is an ordinary answer of a file system, such as "not found", rather than a failure of
// servers or disks.
inline bool IsAboutPath(const Error& error) { return error.code < ErrorCode::kIo; }

// An existing file of any type: its path, and its attributes at the time of the lookup.
struct Node {
  TreePath path;
  client::Attr attr;
  uint64_t device = 0;  // st_dev of a local file; the same for all files of a cluster
  InodeId listed_in{};  // the parent directory; set only on a cluster's nodes that come from List

  std::string Name() const { return NameOf(path.last()); }
  bool IsDirectory() const { return S_ISDIR(attr.mode); }
  bool IsFile() const { return S_ISREG(attr.mode); }
  bool IsLink() const { return S_ISLNK(attr.mode); }
  bool IsSame(const Node& other) const { return device == other.device && attr.inode == other.attr.inode; }
};

// An open file. Owner: whoever opened it; one thread at a time. Errors: as FileTree's.
class OpenFile {
 public:
  virtual ~OpenFile() = default;  // closes the file, ignoring errors
  // Reads `length` bytes, at most 1 MiB. Returns fewer only at the end of the file.
  virtual Result<Buffer> Read(uint64_t offset, size_t length) = 0;
  // Copies a range to the same offset of another file, without passing the bytes through this process. Returns the
  // number of bytes copied (fewer only at the end of the file), or nullopt if such a copy is not possible.
  virtual Result<std::optional<uint64_t>> CopyTo(OpenFile&, uint64_t /*offset*/, uint64_t /*length*/) {
    return std::nullopt;
  }
  // Makes the given empty file share all chunks of this one, as of one instant. Returns the number of bytes cloned.
  virtual Result<uint64_t> CloneTo(OpenFile&) { return Fail(ErrorCode::kNotSupported); }
  virtual Status Write(uint64_t offset, Buffer data) = 0;
  virtual Status Truncate(uint64_t size) = 0;
  // Returns the first offset at or after `offset` that is not in a hole. `size` is the file's size, and is returned if
  // only holes follow.
  virtual Result<uint64_t> FindData(uint64_t offset, uint64_t size) = 0;
  virtual Result<client::Attr> Stat() = 0;
  // Sends any buffered writes to the servers, and returns an error if a write has failed. Does not sync them.
  virtual Status Flush() = 0;
  // Takes the exclusive lock of flock(2), until Close. Returns false if somebody else has it and `wait` is not set.
  virtual Result<bool> Lock(bool wait) = 0;
  virtual Status Close() = 0;
};

// A file system, either a cluster or this machine's. Names are arbitrary bytes. Find can follow a final symbolic link;
// Child does not. Any thread may call any function. Errors: codes of common/base/result.h, which Why() words as the
// coreutils do.
class FileTree {
 public:
  // The result of Create. `made` is true if the file did not exist before.
  struct Created {
    Node node;
    std::unique_ptr<OpenFile> file;
    bool made = false;
  };
  using Xattrs = client::Xattrs;

  virtual ~FileTree() = default;
  // Returns the id of the cluster, or "" for this machine's file system.
  virtual std::string Id() const { return {}; }
  // Returns the credentials with which the tree is accessed.
  virtual const client::Cred& Caller() const = 0;
  // Returns the id of the cluster that stores the node, even if it is reached through a mount, or "" if none does.
  virtual std::string ClusterOf(const Node&) const { return Id(); }
  // Returns the current time by the clock that sets this tree's file times.
  virtual int64_t Now() { return WallClock(); }
  // Returns a token for detecting lost writes. If two calls return the same token, all that was written in between is
  // still there, synced or not; otherwise a power cut may have lost some. Empty means unknown. With `sure`, first waits
  // until servers that have lost writes have reported it.
  virtual std::string Epoch(bool sure) = 0;
  // Returns true if errors should not have the action and path added to their message (see Said), because the caller
  // names the path itself.
  virtual bool HasBareErrors() const { return false; }
  // Returns the text that is put before this tree's paths in messages.
  virtual std::string Prefix() const { return {}; }
  std::string Shown(const std::string& path) const { return Prefix() + path; }
  std::string Shown(const Node& node) const { return Shown(node.path.Text()); }

  virtual Result<Node> Find(const std::string& path, bool follow) = 0;
  virtual Result<Node> Child(const Node& directory, const std::string& name) = 0;
  // Returns all entries except "." and "..", sorted by name. Fails rather than return a partial list.
  virtual Result<std::vector<Node>> List(const Node& directory) = 0;
  virtual Result<std::string> Readlink(const Node& link) = 0;
  // Opens the file for reading, and updates `node` with the attributes of the opened file.
  virtual Result<std::unique_ptr<OpenFile>> Open(Node& node) = 0;

  // Opens a file for reading and writing. A missing file is created, accessible only to its owner; an existing one is
  // not truncated.
  virtual Result<Created> Create(const Node& directory, const std::string& name) = 0;
  virtual Result<Node> Mkdir(const Node& directory, const std::string& name, uint32_t mode, uint32_t umask) = 0;
  virtual Result<Node> Symlink(const Node& directory, const std::string& name, const std::string& target) = 0;
  // Creates a pipe, socket or device of the same kind as `like`.
  virtual Result<Node> Mknod(const Node& directory, const std::string& name, const client::Attr& like) = 0;
  virtual Status Link(const Node& existing, const Node& directory, const std::string& name) = 0;
  virtual Status Rename(const Node& directory, const std::string& name, const Node& new_directory,
                        const std::string& new_name, bool replace) = 0;
  virtual Status Remove(const Node& directory, const std::string& name, bool is_directory) = 0;
  // A path that could not be removed, and why.
  struct Left {
    std::string path;
    Error error;
  };
  // Has the file system itself remove a directory with all its contents. Counts the removed names in `removed`, and
  // returns what could not be removed.
  virtual Result<std::vector<Left>> RemoveAll(const Node& /*directory*/, const std::string& /*name*/,
                                              const Node& /*node*/, uint64_t* /*removed*/) {
    return Fail(ErrorCode::kNotSupported);
  }
  // Moves by copying, where Rename fails with kCrossDevice. Returns what could not be removed from the old place. After
  // an error the new name was not made, unless the move was cancelled or the answer to its final rename was lost.
  virtual Result<std::vector<Left>> MoveAcross(const Node& /*directory*/, const std::string& /*name*/,
                                               const Node& /*new_directory*/, const std::string& /*new_name*/,
                                               bool /*replace*/) {
    return Fail(ErrorCode::kNotSupported);
  }
  // The space used below a directory, as its quota counts it.
  struct Counted {
    uint64_t bytes = 0, allocated_bytes = 0;
    std::vector<InodeId> above;  // ancestors of the directory, including at least all that have a quota
  };
  // Returns the usage below a directory from its quota's counters, or nullopt if the caller has to walk the tree
  // instead.
  virtual std::optional<Counted> CountedBelow(const Node& /*directory*/) { return std::nullopt; }
  // Sets owner, mode and times. A file system that has no modes ignores the mode.
  virtual Status SetAttr(const Node& node, const client::AttrChange& change) = 0;
  // Returns the extended attributes, including ACLs, sorted by name. The list is empty where they are not supported.
  virtual Result<Xattrs> ReadXattrs(const Node& node) = 0;
  virtual Status SetXattr(const Node& node, const std::string& name, const std::string& value) = 0;
  virtual Status RemoveXattr(const Node& node, const std::string& name) = 0;
};

// A path for use in messages. Its text is built only when a message needs it.
struct Where {
  const FileTree* tree = nullptr;
  TreePath path;
  std::string Shown() const { return tree->Shown(path.Text()); }
};

// Returns the error's reason as the coreutils word it: "No such file or directory".
std::string Why(const Error& error);
// Returns `error` with a message in the style of the coreutils: "error writing 'x': No space left on device".
Error Said(const std::string& what, const Where& path, const Error& error);

// A path split into its parent directory and its last component, which need not exist.
struct Spot {
  Node directory;
  std::string name;
};
Result<Spot> FindSpot(FileTree& tree, const std::string& path);

}  // namespace shoal::trees
