// KernelNames: keeps the mount's records in step with the names that the kernel has.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <unordered_set>

#include "client/base/attr.h"
#include "common/base/event_loop.h"
#include "fuse/kernel/notifier.h"
#include "fuse/state/file_names.h"

namespace shoal::fuse {

class MountFs;

// What an unlink, rmdir or rename has done. A plain value.
struct NameChange {
  NodeName from;
  InodeId moved{};               // for a rename, the inode that had the name `from`
  std::optional<NodeName> to{};  // unset for a removal
  client::Attr displaced{};      // of the inode that has lost its name, or with `exchange`, is now at `from`
  bool exchange = false;
  uint32_t thread = 0;
};

// The handlers report here each name that they give to the kernel or take from it, and each inode that it forgets.
//
// The metaserver keeps a removed file until the kernel has forgotten it, which the kernel does only once the file's
// dentries are gone. So when another client removes a file, this class drops them.
//
// Owned by MountFs, and used on the mount's event loop. No function fails.
class KernelNames {
 public:
  explicit KernelNames(MountFs& fs);
  void Inherit() { files_.Inherit(); }

  // Marks a directory while a request that changes it is unanswered. The kernel has then locked it.
  class Changing {
   public:
    Changing(KernelNames& names, InodeId directory) : names_(names), directory_(directory) {
      names_.changing_.insert(directory);
    }
    ~Changing() { names_.changing_.erase(names_.changing_.find(directory_)); }
    Changing(const Changing&) = delete;
    Changing& operator=(const Changing&) = delete;

   private:
    KernelNames& names_;
    InodeId directory_;
  };
  bool IsChanging(InodeId directory) const { return changing_.contains(directory); }

  // Records that the kernel has got an answer by which `name` leads to `attr`, or if that is null, to nothing.
  void Told(NodeName name, const client::Attr* attr);
  // Call before answering the request that has made `change`. `heard` says that the caller still waits for the answer.
  // Returns whether the kernel may have the moved name cached.
  bool Changed(const NameChange& change, bool heard);
  // Takes `count` from the kernel's lookup count of `node`.
  void Forget(uint64_t node, uint64_t count);

  // Makes the kernel forget a file without a name, as soon as no program holds it.
  void Removed(InodeId file);
  // If IsDropping is true, call AwaitDrop before answering a lookup of the name. The kernel would otherwise drop the
  // dentry of the file that has the name now.
  bool IsDropping(uint64_t directory, const std::string& name) const {
    return drop_ && dropped_.directory == directory && dropped_.name == name;
  }
  Task<void> AwaitDrop();

  void Stop() { stopped_ = true; }
  Task<void> Join() { return tasks_.Join(); }  // call after Stop, and after the FUSE connection is cut

 private:
  Task<void> DropNames();

  MountFs& fs_;
  FileNames files_;
  std::unordered_multiset<InodeId> changing_;
  std::unordered_set<InodeId> removed_;  // files whose names are still to be dropped
  NodeName dropped_;
  NotificationPtr drop_;  // of `dropped_`, while it is under way
  bool stopped_ = false;
  TaskGroup tasks_;
};

}  // namespace shoal::fuse
