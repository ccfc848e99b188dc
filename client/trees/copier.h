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

// A plain value.
struct CopyOptions {
  bool recursive = false;
  bool keep = false;  // what is there already
  bool verify = true;
  bool all_directories = false;  // get their originals' attributes, as from `cp -a`; else only those that it makes
  uint32_t jobs = 64;            // files at the same time: a small one waits for several round trips
  // As the library promises: anything but a directory is replaced, even a link, and a source may change meanwhile.
  bool lenient = false;
  bool exclusive = false;  // the target must not exist, and nothing is kept for a later run
  bool clone = false;      // copies share the chunks of their originals
  bool exact = false;      // a copy gets all attributes, or fails; but only root keeps the owner
};

// Hears what a Copier does, on any thread. Paths are as people write them.
class CopyListener {
 public:
  virtual ~CopyListener() = default;
  // The error's message is a whole sentence.
  virtual void Failed(const std::string& path, const Error& error) = 0;
  virtual void Copied(const Where& /*from*/, const Where& /*to*/) {}
  // On the Copier's own thread, before `source` is copied.
  virtual void Listed(const Node& /*directory*/, const Node& /*source*/) {}
  // A new file, or on the Copier's own thread a new directory, while it is empty.
  virtual void Made(const Node& /*source*/, const Node& /*copy*/) {}
};

// A plain value.
struct CopyProgress {
  uint64_t found_files = 0, found_bytes = 0;
  bool found_all = false;
  uint64_t files = 0, bytes = 0;                // copied by this run
  uint64_t files_before = 0, bytes_before = 0;  // by an earlier one
  uint64_t directories = 0;                     // made by this run
};

// Copies as `cp -a` does (client/trees/copied.h). A file gets its name when it is whole,
// has been compared with the original, and has its attributes. After an error it goes on with the rest.
// copier.cc decides what goes where; copier_work.cc copies.
//
// Owner: one thread, on which all but progress() is called. Errors go to the listener. It ends early once `stop` is
// set.
class Copier {
 public:
  // What a copy is to be called. A plain value.
  struct Target {
    std::shared_ptr<const Node> directory;
    std::string name;
    TreePath Path() const { return directory->path.Below(name); }
  };

  Copier(CopyListener& listener, FileTree& from, FileTree& to, const CopyOptions& options, const CopyMark& mark,
         const std::atomic<bool>& stop);
  ~Copier();

  // False: it has complained, or what is there is to be kept. A file may still be on its way.
  bool Copy(const Node& source, const Target& target);
  // What is in a directory, into one that exists.
  void CopyContents(const Node& source, const std::shared_ptr<const Node>& directory);
  // What comes from a pipe or a device. `mode`: of a new file, unless a default ACL decides.
  bool CopyStream(OpenFile& in, const Node& source, const Target& target, uint32_t mode);
  // Waits for all that was begun: before something is looked at or replaced that it may read or write.
  void Settle();
  // Waits for all that was begun, and completes directories. False: the same command may do more than this run.
  bool Finish();
  // After Finish, and once the mark is gone from it: completes the directory of CopyContents.
  void FinishContents();

  CopyProgress progress() const {
    return {found_files_, found_bytes_, found_all_, files_, moved_, files_before_, bytes_before_, made_directories_};
  }

 private:
  // A directory whose attributes come when everything is in it.
  struct Filled {
    Node source;
    std::shared_ptr<const Node> copy;
  };
  // A directory whose copy is made, and whose names are yet to be copied.
  struct Pending {
    Node source;
    std::shared_ptr<const Node> copy;
    bool existed = false;
    bool is_source = false;  // the copy is a directory that is being copied itself
  };
  // Where something that is no directory goes, and what it replaces.
  struct Slot {
    Target target;
    std::optional<Node> there;
    bool through_link = false;
  };
  // The first copy of a file with several names.
  struct First {
    Target target;
    std::optional<Node> copy;  // once it is whole; set on the pool's threads
  };
  // Another name of it.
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
  // `bytes`: they are written to what a link leads to. Nothing: as Copy's false.
  std::optional<Slot> Admit(const Node& source, bool bytes, const Target& target, const Node* there);
  bool MayReplace(const Node& source, const Target& target, const Node& there);
  void Begin(const Node& source, const Slot& slot);
  // Both give false.
  bool Refuse(const Node& source, ErrorCode code, const std::string& message);
  bool Failed(const std::string& what, const Where& where, const Error& error);
  Where From(const Node& source) const { return {&from_, source.path}; }
  Where To(const Target& target) const { return {&to_, target.Path()}; }

  // On the pool's threads. They give the copy.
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
  std::map<std::pair<uint64_t, InodeId>, size_t> directory_places_;  // in directories_, by the copy
  std::optional<Filled> contents_;
  std::vector<Name> links_;
  std::map<std::pair<uint64_t, InodeId>, std::shared_ptr<First>> first_names_;  // of files with several
  std::deque<Pending> pending_;                                                 // the next one last
  std::vector<Target> parts_;                                                   // that an interrupted run has left
  bool looked_for_parts_ = false;
  std::vector<Node> above_;          // the directory of the targets, and those above it
  std::shared_ptr<const Node> top_;  // the copy of the directory that was named
  Node source_top_;                  // that itself

  std::atomic<uint64_t> found_files_{0}, found_bytes_{0}, made_directories_{0};
  std::atomic<uint64_t> files_{0}, moved_{0};                // copied by this run
  std::atomic<uint64_t> files_before_{0}, bytes_before_{0};  // by an earlier one
  std::atomic<bool> found_all_{false}, unfinished_{false};
  WorkQueue pool_;
};

}  // namespace shoal::trees
