// The two clusters of a mirror. A round lives on the target's loop, and visits the source's for each call there.
#pragma once

#include <sys/stat.h>

#include <functional>
#include <map>
#include <unordered_set>

#include "client/api/mirror.h"
#include "client/api/tree_path.h"

namespace shoal::api_internal::mirror {

inline constexpr size_t kFilesInFlight = 128;  // the other site may be far away

// What is compared of an inode. A plain value; false: there is none.
struct Item {
  InodeId inode;   // the engine's
  InodeId origin;  // the metaserver's, which is the same in all snapshots
  uint64_t size = 0, rdev = 0;
  int64_t atime_ns = 0, mtime_ns = 0;
  uint32_t mode = 0, uid = 0, gid = 0, nlink = 0;
  bool no_xattrs = false;

  explicit operator bool() const { return mode != 0; }
  bool IsDirectory() const { return S_ISDIR(mode); }
  bool IsFile() const { return mode != 0 && !IsDirectory(); }  // of any type
  bool IsRegular() const { return S_ISREG(mode); }
  // Of directories, size and time do not count.
  bool LooksLike(const Item& other) const;
};

// What may differ between two states of a tree (ListChangesResponse). A plain value.
struct Changes {
  std::unordered_set<InodeId> inodes;
  bool anywhere = false;
  // Whether both are one inode that has not changed, with all below it.
  bool Spare(const Item& before, const Item& after) const;
};

// Descending, so that an ACL, which may take permissions away, is set after user.*.
using XattrMap = std::map<std::string, std::string, std::greater<>>;

// One cluster. Owner: a Round; called on the loop `home`. Errors: the engine's.
class Side {
 public:
  Side(MirrorPlace p, EventLoop& home)
      : place(std::move(p)), engine(*place.shared->engine), cred(place.shared->cred), home_(home) {}

  const MirrorPlace place;
  client::Engine& engine;
  const client::Cred& cred;

  // Makes and awaits a task on this side's loop. The task must not refer to temporaries of `make`.
  template <typename Make>
  std::invoke_result_t<Make> Call(Make make) {
    co_await place.shared->link->loop.SwitchTo();
    auto task = make();
    auto result = co_await task;
    co_await home_.SwitchTo();
    co_return result;
  }

  Task<Result<Item>> Top();  // what `place` names
  Task<Result<Item>> Stat(InodeId inode);
  Task<Result<Item>> InSnapshot(uint64_t snapshot, InodeId origin);
  Task<Result<Item>> Find(InodeId directory, const std::string& name);  // a missing name is no error
  // The next part of a directory; `cookie` begins with 0, and is nothing at the end.
  Task<Result<std::vector<std::pair<std::string, Item>>>> List(InodeId directory, std::optional<uint64_t>& cookie);
  Task<Result<XattrMap>> Xattrs(const Item& item);
  Task<Result<std::string>> Readlink(InodeId inode);
  Task<Result<client::Opened>> Open(InodeId inode, int flags = O_RDONLY);
  Task<Status> Close(client::Opened& file);
  Task<Result<Changes>> ListChanges(InodeId directory, uint64_t from, uint64_t to);
  Task<int64_t> Clock();

 private:
  // These run on the side's own loop.
  Item ItemOf(const client::Attr& attr) const;
  Task<Result<Item>> AsItem(Task<Result<client::Attr>> asked);
  Task<Result<std::vector<std::pair<std::string, Item>>>> ListHere(InodeId directory, std::optional<uint64_t>& cookie);

  EventLoop& home_;
};

// What all steps of a round share. Owner: the round's task.
struct Round {
  Round(MirrorPlace from, MirrorPlace to, std::shared_ptr<MirrorWork> w)
      : loop(to.shared->link->loop), source(std::move(from), loop), target(std::move(to), loop), work(std::move(w)) {}

  EventLoop& loop;
  Side source, target;
  const std::shared_ptr<MirrorWork> work;
  const uint64_t lock_owner = ++target.place.shared->link->last_number;
  InodeId locked;                      // the target
  std::string part_prefix;             // of the names of unfinished files
  uint64_t part_seed = 0;              // new with each copy: after failing back the source may have such names too
  client::Semaphore pieces{loop, 64};  // of data, between reading and writing
  client::Semaphore comparing{loop, kFilesInFlight};  // files

  // An error once the call is given up or the lock is lost.
  Status GoesOn() const;
  // Runs each(0) to each(count - 1), `width` at a time. After an error it begins no more, and ends with that.
  Task<Status> ForEach(size_t count, size_t width, std::function<Task<Status>(size_t)> each);
  std::string PartName(const std::string& name) const;
  // A path below the target, for messages.
  std::string Shown(const client::TreePath& path) const;
};

// "what: why", with the error's code.
std::unexpected<Error> About(const std::string& what, const Error& error);

}  // namespace shoal::api_internal::mirror
