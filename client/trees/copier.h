// Copier: copies files and trees, several files at the same time.
#pragma once

#include <atomic>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "client/trees/copy_mark.h"
#include "common/base/work_queue.h"

namespace shoal::trees {

// Options for a Copier.
struct CopyOptions {
  bool recursive = false;
  bool keep = false;  // don't replace files that exist at the target
  bool verify = true;
  // Existing directories get their originals' attributes too, as with `cp -a`; otherwise only new ones do.
  bool all_directories = false;
  uint32_t jobs = 64;  // files copied at the same time; many, because a small file waits for several round trips
  // Set for copies made through the library: any target except a directory is replaced, even a symbolic link, and it is
  // no error if a source changes during the copy.
  bool lenient = false;
  bool exclusive = false;  // the target must not exist, and no partial file is kept for a later run to resume
  bool clone = false;      // copies share the chunks of their originals
  // A copy gets all attributes or fails, except that the owner is preserved only if the caller is root.
  bool exact = false;
};

// Receives a Copier's events, on any of its threads. Paths are formatted for display.
class CopyListener {
 public:
  virtual ~CopyListener() = default;
  // Reports that `path` could not be copied. The error's message is a whole sentence, unless the tree has bare errors
  // (FileTree::HasBareErrors).
  virtual void Failed(const std::string& path, const Error& error) = 0;
  virtual void Copied(const Where& /*from*/, const Where& /*to*/) {}
  // Called for each entry `source` of a listed directory before it is copied, on the thread that owns the Copier.
  virtual void Listed(const Node& /*directory*/, const Node& /*source*/) {}
  // Called when a new file or directory has been created and is still empty. For a directory, the call is on the thread
  // that owns the Copier.
  virtual void Made(const Node& /*source*/, const Node& /*copy*/) {}
};

// Counts of what a Copier has found and copied so far.
struct CopyProgress {
  uint64_t found_files = 0, found_bytes = 0;
  bool found_all = false;
  uint64_t files = 0, bytes = 0;  // copied by this run, not counting an earlier, interrupted one
  // Copied by an earlier, interrupted run; the bytes also count a file's further hard links.
  uint64_t files_before = 0, bytes_before = 0;
  uint64_t directories = 0;  // created by this run, not counting an earlier, interrupted one
};

// Copies files and trees as `cp -a` does (client/trees/copied.h). A file is written under a temporary name, and renamed
// once it is complete, has been verified if the options say so, and has its attributes. After an error the Copier goes
// on with the other files. copier.cc decides what goes where; copier_work.cc copies.
//
// One thread owns the Copier and calls all functions except progress(). Errors go to the listener. Copying ends early
// once `stop` is set.
class Copier {
 public:
  // The directory and name that a copy is to get.
  struct Target {
    std::shared_ptr<const Node> directory;
    std::string name;
    TreePath Path() const { return directory->path.Below(name); }
  };

  Copier(CopyListener& listener, FileTree& from, FileTree& to, const CopyOptions& options, const CopyMark& mark,
         const std::atomic<bool>& stop);
  ~Copier();

  // Starts copying `source` to `target`; files may still be in progress on return. Returns false if it does not begin:
  // it has reported an error about `source` itself to the listener, the existing target is to be kept, or `stop` is
  // set.
  bool Copy(const Node& source, const Target& target);
  // Copies the entries of the directory `source` into the existing `directory`.
  void CopyContents(const Node& source, const std::shared_ptr<const Node>& directory);
  // Copies the bytes read from `in`, a pipe or a device, to `target`. A new file gets `mode`, unless a default ACL
  // decides its mode.
  bool CopyStream(OpenFile& in, const Node& source, const Target& target, uint32_t mode);
  // Waits for all copies in progress. Call it before examining or replacing a file that they may read or write.
  void Settle();
  // Waits for all copies in progress, then sets the attributes of the directories. Returns false if the copy was
  // stopped or met a temporary error, so that running the command again may copy more.
  bool Finish();
  // Sets the attributes of the target directory of CopyContents. Call it after Finish, and after removing the marker
  // file for resuming (CopyMark) from that directory, since the removal changes the directory's times.
  void FinishContents();

  CopyProgress progress() const {
    return {found_files_, found_bytes_, found_all_, files_, moved_, files_before_, bytes_before_, made_directories_};
  }

 private:
  // A copied directory whose attributes are set at the end, once all its entries are copied.
  struct Filled {
    Node source;
    std::shared_ptr<const Node> copy;
  };
  // A directory whose copy exists, but whose entries are yet to be copied.
  struct Pending {
    Node source;
    std::shared_ptr<const Node> copy;
    bool existed = false;
    bool is_source = false;  // `copy` is also a source directory of this command, as in "cp -r a/b/. a"
  };
  // The destination of a non-directory, and the existing file that it replaces, if any.
  struct Slot {
    Target target;
    std::optional<Node> there;
    bool through_link = false;
  };
  // The first copy of a file with several hard links. The other names are linked to it.
  struct First {
    Target target;
    std::optional<Node> copy;  // set once the copy is complete
  };
  // A further name of a file with several hard links, to be made as a link to the file's first copy.
  struct Name {
    Node source;
    std::shared_ptr<First> first;
    Target name;
    bool replaces;
  };

  Result<std::optional<Node>> LookAt(const Target& target);
  bool Copy(const Node& source, const Target& target, const Node* there);
  bool MakeDirectory(const Node& source, const Target& target, const Node* there);
  bool GetsAttributes(const Node& source, const Node& there) const;
  void Reopen(const Node& directory);
  bool IsAbove(const Node& source, const Node& directory);
  void CopyPending();
  void CopyNames(const Pending& directory);
  // Decides where a non-directory is copied to, given the file `there` that has the target's name. `bytes` says that
  // the source is a regular file or a stream; then a symbolic link at the target is followed instead of replaced,
  // unless options_.lenient is set. Returns nullopt if an error was reported or the existing file is to be kept.
  std::optional<Slot> Admit(const Node& source, bool bytes, const Target& target, const Node* there);
  bool MayReplace(const Node& source, const Target& target, const Node& there);
  void Begin(const Node& source, const Slot& slot);
  // Refuse and Failed report an error to the listener, and return false.
  bool Refuse(const Node& source, ErrorCode code, const std::string& message);
  bool Failed(const std::string& what, const Where& where, const Error& error);
  Where From(const Node& source) const { return {&from_, source.path}; }
  Where To(const Target& target) const { return {&to_, target.Path()}; }

  // These four return the node of the copy. They run on the worker threads, except when MakeLink has to copy a file.
  std::optional<Node> CopyNow(const Node& source, const Target& target);
  std::optional<Node> CheckCopy(Node source, Node there, const Target& target);
  Result<Node> CopyFile(Node source, const Target& target);
  Result<Node> CopySpecial(const Node& source, const Target& target);
  void CountBefore(const Node& source);
  Status Fill(const Node& source, OpenFile& in, FileTree::Created& part, const Target& target);
  Status FillByCloning(OpenFile& in, OpenFile& part, const Target& target);
  Status FillFromStream(OpenFile& in, const Node& source, const Slot& slot, uint32_t mode);
  Status Publish(const std::string& part_name, const Target& target);
  Status KeepAttributes(FileTree& tree, const Node& original, const Node& copy, bool with_times = true);
  Status TakeStep(const Node& copy, const client::AttributeStep& step);
  void End(const Status& done, const Node& source, const Target& target);

  void Complete(const Filled& directory);
  void MakeLink(const Name& link);
  Status LinkTo(const Node& first, const Target& name, bool replaces);

  CopyListener& listener_;
  FileTree& from_;
  FileTree& to_;
  const CopyOptions options_;
  const CopyMark& mark_;
  const std::atomic<bool>& stop_;

  std::vector<Filled> directories_;
  // Index into directories_, keyed by the copy's device and inode.
  std::map<std::pair<uint64_t, InodeId>, size_t> directory_places_;
  std::optional<Filled> contents_;
  std::vector<Name> links_;
  // Source files with several hard links, by device and inode.
  std::map<std::pair<uint64_t, InodeId>, std::shared_ptr<First>> first_names_;
  std::deque<Pending> pending_;  // directories to copy, taken from the back
  std::vector<Target> parts_;    // temporary files that an interrupted run has left
  bool looked_for_parts_ = false;
  std::vector<Node> above_;  // the target directory and its ancestors, to detect copying a directory into itself
  std::shared_ptr<const Node> top_;  // the copy of the top directory of the tree being copied
  Node source_top_;                  // the source directory that `top_` is a copy of

  std::atomic<uint64_t> found_files_{0}, found_bytes_{0}, made_directories_{0};
  std::atomic<uint64_t> files_{0}, moved_{0};  // files and bytes copied by this run, not by an earlier, interrupted one
  // Copied by an earlier, interrupted run; the bytes also count a file's further hard links.
  std::atomic<uint64_t> files_before_{0}, bytes_before_{0};
  std::atomic<bool> found_all_{false}, unfinished_{false};
  WorkQueue pool_;
};

}  // namespace shoal::trees
