// Copier: copies files and trees, several files at the same time.
#pragma once

#include <atomic>
#include <chrono>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "tools/cli/files/copy_mark.h"
#include "tools/cli/files/file_command.h"
#include "tools/cli/files/pool.h"

namespace shoal::cli {

// As the flags say. A plain value.
struct CopyOptions {
  bool recursive = false;
  bool keep = false;  // what is there already
  bool verify = true;
  bool verbose = false;
  uint32_t jobs = 64;  // files at the same time: a small one waits for several round trips
};

// Copies with modes, times, links, extended attributes and, for root, owners. A file gets its name when it is whole,
// has been compared with the original, and has its attributes. After an error it goes on with the rest.
// copier.cc decides what goes where; copier_work.cc copies.
//
// Owner: the command, on whose thread all is called. Errors go to FileCommand::Complain.
class Copier {
 public:
  // What a copy is to be called. A plain value.
  struct Target {
    std::shared_ptr<const Node> directory;
    std::string name;
    TreePath Path() const { return directory->path.Below(name); }
  };

  Copier(FileCommand& run, FileTree& from, FileTree& to, const CopyOptions& options, const CopyMark& mark);
  ~Copier();

  // False: it has complained, or what is there is to be kept. A file may still be on its way.
  bool Copy(const Node& source, const Target& target);
  // What is in a directory, into one that exists.
  void CopyContents(const Node& source, const std::shared_ptr<const Node>& directory);
  // What comes from a pipe or a device.
  bool CopyStream(OpenFile& in, const Node& source, const Target& target);
  // Waits for all that was begun: before something is looked at or replaced that it may read or write.
  void Settle();
  // Waits for all that was begun, and completes directories. False: the same command may do more than this run.
  bool Finish();

  uint64_t files() const { return files_; }
  uint64_t bytes() const { return moved_; }
  uint64_t there_before() const { return files_before_; }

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
  Status FillFromStream(OpenFile& in, const Node& source, const Slot& slot);
  Status Publish(const std::string& part_name, const Target& target);
  Status KeepAttributes(const Node& source, const Node& copy);
  void End(const Status& done, const Node& source, const Target& target);

  void MakeLink(const Name& link);
  Status LinkTo(const Node& first, const Target& name, bool replaces);
  void ShowProgress(std::stop_token stop);
  std::string ProgressText() const;

  FileCommand& run_;
  FileTree& from_;
  FileTree& to_;
  const CopyOptions options_;
  const CopyMark& mark_;
  const std::chrono::steady_clock::time_point start_ = std::chrono::steady_clock::now();

  std::vector<Filled> directories_;
  std::vector<Name> links_;
  std::map<std::pair<uint64_t, InodeId>, std::shared_ptr<First>> first_names_;  // of files with several
  std::deque<Pending> pending_;                                                 // the next one last
  std::vector<Target> parts_;                                                   // that an interrupted run has left
  bool looked_for_parts_ = false;
  std::vector<Node> above_;          // the directory of the targets, and those above it
  std::shared_ptr<const Node> top_;  // the copy of the directory that was named
  Node source_top_;                  // that itself

  std::atomic<uint64_t> found_files_{0}, found_bytes_{0};
  std::atomic<uint64_t> files_{0}, moved_{0};                // copied by this run
  std::atomic<uint64_t> files_before_{0}, bytes_before_{0};  // by an earlier one
  std::atomic<bool> found_all_{false}, unfinished_{false};
  Pool pool_;
  std::jthread progress_;
};

}  // namespace shoal::cli
