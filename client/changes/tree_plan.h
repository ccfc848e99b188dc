// TreePlan: how a live tree is to be changed, and ApplyPlan, which does that for restore, undo and mirror. `from` is
// the state that is wanted, and `to` the live one as it was planned against.
#pragma once

#include "client/changes/tree_diff.h"

namespace shoal::api_internal {

// Its size follows the differences, with all that is below added and removed directories. A plain value.
struct TreePlan {
  static constexpr size_t kNone = SIZE_MAX;

  // One that both states have, perhaps under different names; or one to be made; or one to be removed.
  struct Directory : Difference {
    size_t depth = 0;
    size_t from_name = kNone, to_name = kNone;  // if those have changed
    InodeId live;                               // none: not made yet
    bool keeps_time = false;
    bool conflict = false;  // of its attributes
  };
  // In directories[directory].
  struct Name : Difference {
    std::string name;
    InodeId from_inode, to_inode;                         // the metaserver's numbers
    size_t from_directory = kNone, to_directory = kNone;  // where that side is a directory
    size_t file = kNone;                                  // where `from` is not, unless the name stays
    bool above_top = false;
    bool stays = false;  // it is not reverted
    bool conflict = false;

    bool KeepsDirectory() const { return from_directory != kNone && from_directory == to_directory; }
  };
  // An inode of `from` that is not a directory.
  struct File {
    std::vector<size_t> names;
    InodeId kept;               // the live inode that gets these names; none: a new one does
    InodeId original;           // in the same cluster: itself, which keeps its present names until these are made
    size_t present_as = kNone;  // a name that the inode has in `to`
    bool repair = false;        // its attributes are reverted in place
    // `kept` has other names, which stay. So no new inode will do in its place.
    bool has_more_names = false;
  };

  std::deque<Directory> directories;  // the first is the top, which exists
  std::deque<Name> names;             // each behind that of its directory
  std::deque<File> files;

  // Whether the name is made, removed, or given to another inode.
  bool Changes(const Name& name) const {
    if (name.stays || name.KeepsDirectory()) return false;
    return name.file == kNone || !name.to_inode || files[name.file].kept != name.to_inode;
  }
};

// Where the `from` of a plan is: in a snapshot, or in another cluster. Owner: who applies the plan; on the loop.
// Arguments outlive the tasks.
class Originals {
 public:
  virtual ~Originals() = default;

  // An error ends the work.
  virtual Status GoesOn() const { return {}; }
  // Whether the plan's `to` may be replaced, which is `now` by now. kBusy: somebody has changed it.
  virtual Task<Status> CheckUnchanged(const client::Attr& planned, const client::Attr& now) = 0;
  virtual Task<Result<client::Xattrs>> XattrsOf(const client::Attr& original) = 0;
  // Of a file until it takes this name.
  virtual std::string TemporaryNameFor(const std::string& name) const = 0;
  // Both are without attributes.
  virtual Task<Result<InodeId>> MakeDirectory(const client::Attr& original, InodeId parent,
                                              const std::string& name) = 0;
  // files[file] with its content, as `maker`. None: it is left out. After kQuota the name is not there. The file's
  // names may be in another order than in the plan that was handed in.
  virtual Task<Result<InodeId>> MakeFile(const client::Cred& maker, size_t file, InodeId parent,
                                         const std::string& name) = 0;
};

// A plain value.
struct ApplyOptions {
  size_t width = kFilesAtOnce;
  bool with_flags = false;  // of chattr
  bool reverts = false;     // see KeepServiceRecords
  bool resumable = false;   // after an error that ends all, what is unfinished stays for the next run
};

// Changes the live tree, without a sync. It ends with an error that ends all, such as kTimeout or kCancelled; what else
// went wrong is in `work`. A name that has changed since the plan was made stays, with kBusy.
Task<Status> ApplyPlan(Shared& shared, TreeWork& work, TreePlan& plan, Originals& originals, ApplyOptions options);

}  // namespace shoal::api_internal
