// TreePlan describes changes to a live tree, and ApplyPlan makes them, for restore, undo and mirror. Throughout, `from`
// is the wanted state, and `to` is the live state at the time of planning.
#pragma once

#include "client/changes/tree_diff.h"

namespace shoal::api_internal {

// The changes that turn a live tree (`to`) into a wanted one (`from`). Its size is proportional to the differences,
// including everything below added and removed directories.
struct TreePlan {
  static constexpr size_t kNone = SIZE_MAX;

  // A directory that exists in both states, perhaps under different names, or that is to be created or removed.
  struct Directory : Difference {
    size_t depth = 0;
    size_t from_name = kNone, to_name = kNone;  // indexes in `names`, if the directory's name has changed
    InodeId live;                               // the live directory; zero if not created yet
    bool keeps_time = false;
    bool conflict = false;  // its attributes have a conflicting change
  };
  // A name in the directory directories[directory].
  struct Name : Difference {
    std::string name;
    InodeId from_inode, to_inode;                         // the metaserver's inode numbers
    size_t from_directory = kNone, to_directory = kNone;  // indexes in `directories`, if that side is a directory
    size_t file = kNone;  // index in `files`, if the name is to be given to a non-directory
    bool above_top = false;
    bool stays = false;  // the name is left as it is
    bool conflict = false;

    bool KeepsDirectory() const { return from_directory != kNone && from_directory == to_directory; }
  };
  // A non-directory inode of the wanted state.
  struct File {
    std::vector<size_t> names;
    InodeId kept;  // the live inode that gets these names; if zero, a new one is created
    // If the wanted state is from the same cluster, the file's inode number. That inode's present names are removed
    // only after `names` have been made.
    InodeId original;
    size_t present_as = kNone;  // index of a name that the inode has in the live tree
    bool repair = false;        // the live inode `kept` gets its wanted attributes in place
    // `kept` has other hard links that stay, so it can't be replaced by a new inode.
    bool has_more_names = false;
  };

  std::deque<Directory> directories;  // the first is the tree's root, which already exists
  std::deque<Name> names;             // each comes after the name of its parent directory
  std::deque<File> files;

  // Whether the name is made, removed, or given to another inode.
  bool Changes(const Name& name) const {
    if (name.stays || name.KeepsDirectory()) return false;
    return name.file == kNone || !name.to_inode || files[name.file].kept != name.to_inode;
  }
};

// The source of a plan's wanted files: a snapshot, or another cluster. Owned by the caller of ApplyPlan and used on the
// event loop. Arguments must outlive the returned tasks.
class Originals {
 public:
  virtual ~Originals() = default;

  // Called before each step of the plan. Returning an error ends the work.
  virtual Status GoesOn() const { return {}; }
  // Checks that a live inode, seen as `planned` during planning and as `now` at present, may be replaced. Returns kBusy
  // if somebody has changed it.
  virtual Task<Status> CheckUnchanged(const client::Attr& planned, const client::Attr& now) = 0;
  virtual Task<Result<client::Xattrs>> XattrsOf(const client::Attr& original) = 0;
  // Returns the temporary name under which a file is prepared before it is renamed to `name`.
  virtual std::string TemporaryNameFor(const std::string& name) const = 0;
  // Creates a directory. Neither this nor MakeFile copies the original's attributes.
  virtual Task<Result<InodeId>> MakeDirectory(const client::Attr& original, InodeId parent,
                                              const std::string& name) = 0;
  // Creates the plan's files[file] with its content, using the credentials `maker`. Returns zero if the file is
  // skipped. After kQuota, `name` does not exist. ApplyPlan may have reordered the file's `names`.
  virtual Task<Result<InodeId>> MakeFile(const client::Cred& maker, size_t file, InodeId parent,
                                         const std::string& name) = 0;
};

// Options for ApplyPlan.
struct ApplyOptions {
  size_t width = kFilesAtOnce;
  bool with_flags = false;  // also copy chattr flags
  bool reverts = false;     // directories keep their bucket and volume settings (KeepServiceRecords)
  bool resumable = false;   // after a fatal error, leave unfinished work in place for the next run
};

// Applies `plan` to the live tree, without syncing. Returns only fatal errors, such as kTimeout or kCancelled, and
// records other failures in `work`. A name that has changed since planning is left alone and recorded as kBusy.
Task<Status> ApplyPlan(Shared& shared, TreeWork& work, TreePlan& plan, Originals& originals, ApplyOptions options);

}  // namespace shoal::api_internal
