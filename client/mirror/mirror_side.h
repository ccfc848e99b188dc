// Access to a mirror's source and target clusters. A mirror round runs on the event loop of the target's client, and
// switches to the source's loop for each call to the source.
#pragma once

#include <sys/stat.h>

#include <functional>
#include <map>
#include <unordered_map>
#include <unordered_set>

#include "client/changes/tree_diff.h"
#include "client/mirror/mirror.h"
#include "client/trees/tree_path.h"

namespace shoal::api_internal::mirror {

inline constexpr size_t kFilesInFlight = 128;  // high, to hide the latency to a distant cluster

// The attributes of a file or directory in a mirror's source or target. Converts to false if there is no such entry.
struct Item : client::Attr {
  InodeId origin;  // the metaserver's inode number, which is the same in all snapshots

  explicit operator bool() const { return mode != 0; }
  bool IsDirectory() const { return S_ISDIR(mode); }
  bool IsFile() const { return mode != 0 && !IsDirectory(); }  // anything but a directory
  bool IsRegular() const { return S_ISREG(mode); }
  // Returns whether mode and owner match and, except for directories, also size, mtime and device number.
  bool LooksLike(const Item& other) const;
};

// Returns whether `before` and `after` are the same inode, and neither it nor anything below it has changed.
bool Spares(const ChangedInodes& changes, const Item& before, const Item& after);

// The files and chunks below a directory that a cluster knows to be lost or unreachable.
struct Damage {
  std::unordered_set<InodeId> files;
  std::unordered_set<uint64_t> chunks;
};

// Makes a mirror's calls to one cluster, the source or the target. Owner: a Round; called on the loop `home`. Errors:
// the engine's.
class Side {
 public:
  Side(MirrorPlace p, EventLoop& home)
      : place(std::move(p)), engine(*place.shared->engine), cred(place.shared->cred), home_(home) {}

  const MirrorPlace place;
  client::Engine& engine;
  const client::Cred& cred;
  Damage damage;  // the files and chunks that this cluster can't read; filled by FindDamage
  std::unordered_map<InodeId, Error> unreadable;  // the error of each file that could not be read, by Item::inode

  // Calls `make` and awaits the task that it returns, both on this cluster's event loop, then switches back to the
  // caller's loop. The task must not refer to temporaries of `make`.
  template <typename Make>
  std::invoke_result_t<Make> Call(Make make) {
    co_await place.shared->link->loop.SwitchTo();
    auto task = make();
    auto result = co_await task;
    co_await home_.SwitchTo();
    co_return result;
  }

  // Like Call, for a task that reads `inode`. An error that concerns only that inode is recorded in `unreadable`.
  template <typename Make>
  std::invoke_result_t<Make> Read(InodeId inode, Make make) {
    auto result = co_await Call(std::move(make));
    if (!result) NoteFailedRead(inode, result.error());
    co_return result;
  }
  void NoteFailedRead(InodeId inode, Error& error);

  Task<Result<Item>> Top();  // returns the mirror's source or target directory
  Task<Result<Item>> Stat(InodeId inode);
  Task<Result<Item>> InSnapshot(uint64_t snapshot, InodeId origin);
  Task<Result<Item>> Find(InodeId directory, const std::string& name);  // a missing name is no error
  // Returns the next batch of a directory's entries. Start with `cookie` 0; it is reset to nullopt at the end.
  Task<Result<std::vector<std::pair<std::string, Item>>>> List(InodeId directory, std::optional<uint64_t>& cookie);
  Task<Result<client::Xattrs>> Xattrs(const client::Attr& of);  // omits the xattr that holds the chattr flags
  Task<Result<std::string>> Readlink(InodeId inode);
  Task<Result<client::Opened>> Open(InodeId inode, int flags = O_RDONLY);
  Task<Status> Close(client::Opened& file);
  Task<Result<ChangedInodes>> ListChanges(InodeId directory, uint64_t from, uint64_t to);
  Task<int64_t> Clock();

 private:
  // The private methods run on the event loop of this cluster's client.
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
  InodeId locked;           // the target directory, once this round has locked it
  std::string part_prefix;  // the prefix of partial files' temporary names
  // Seeds the hash in partial files' temporary names. It changes with each completed round, to avoid collisions: after
  // the mirror's direction is reversed, the source may contain the temporary names of earlier rounds.
  uint64_t part_seed = 0;
  // The files that this round skips because the source can't read them. Maps the metaserver's inode number to a text
  // with the path and the reason.
  std::map<InodeId, std::string> left_out;
  Semaphore pieces{loop, 64};                 // limits the data transfers of up to 1 MiB in flight
  Semaphore comparing{loop, kFilesInFlight};  // limits the names being compared at once

  // Returns an error if the call was cancelled or the lock on the target was lost.
  Status GoesOn() const;
  // Runs `each` for 0 to count - 1 on the target's loop, at most `width` at a time.
  Task<Status> ForEach(size_t count, size_t width, std::function<Task<Status>(size_t)> each) {
    return InParallel(*target.place.shared, *work, count, std::move(each), width);
  }
  // Returns whether reading `original` has failed with an error that concerns only that file. If so, records it in
  // `left_out`, and the round continues without it.
  bool LeavesOut(const Item& original, const client::TreePath& path);
  std::string PartName(const std::string& name) const;
  // A path below the target, for messages.
  std::string Shown(const client::TreePath& path) const;
};

// Returns `error` with its message prefixed by "what: ".
std::unexpected<Error> About(const std::string& what, const Error& error);

}  // namespace shoal::api_internal::mirror
