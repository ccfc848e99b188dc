// Copier: copies files and trees, several files at the same time.
#pragma once

#include <atomic>
#include <chrono>
#include <map>
#include <memory>
#include <mutex>
#include <set>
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
//
// Owner: the command, on whose thread all is called. Errors go to FileCommand::Complain.
class Copier {
 public:
  // What a copy is to be called. A plain value.
  struct Target {
    std::shared_ptr<const Node> directory;
    std::string name;
    std::string Path() const { return Join(directory->path, name); }
  };

  Copier(FileCommand& run, FileTree& from, FileTree& to, const CopyOptions& options, const CopyMark& mark);
  ~Copier();

  void Copy(const Node& source, const Target& target);
  // What is in a directory, into one that exists.
  void CopyContents(const Node& source, const std::shared_ptr<const Node>& directory);
  // What comes from a pipe or a device.
  void CopyStream(OpenFile& in, const std::string& name, const Target& target);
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
  // Another name of a file that is copied already.
  struct Name {
    Target first, name;
    bool replaces;
  };

  void Copy(const Node& source, const Target& target, const Node* there);
  void CopyDirectory(const Node& source, const Target& target, const Node* there);
  void CopyContents(const Node& source, const std::shared_ptr<const Node>& directory, bool existed);
  bool MayReplace(const Node& source, const Target& target, const Node& there);
  // On the pool's threads.
  Status CopyFile(Node source, const Target& target);
  void CheckCopy(Node source, Node there, const Target& target);
  void CountBefore(const Node& source);
  Status Fill(const Node& source, OpenFile& in, FileTree::Created& part, const Target& target);
  Status Publish(FileTree::Created& part, const std::string& part_name, const Target& target);
  Status CopySpecial(const Node& source, const Target& target);
  Status KeepAttributes(const Node& source, const Node& copy);
  void End(const Status& done, const std::string& from, const Target& target);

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
  std::map<std::pair<uint64_t, InodeId>, Target> first_names_;  // of files with several
  std::vector<Target> parts_;                                   // that an interrupted run has left
  std::shared_ptr<const Node> top_;                             // the copy of the directory that was named
  std::mutex mutex_;                                            // guards the next
  std::set<std::string> not_copied_;                            // paths of targets

  std::atomic<uint64_t> found_files_{0}, found_bytes_{0};
  std::atomic<uint64_t> files_{0}, moved_{0};                // copied by this run
  std::atomic<uint64_t> files_before_{0}, bytes_before_{0};  // by an earlier one
  std::atomic<bool> found_all_{false}, unfinished_{false};
  Pool pool_;
  std::jthread progress_;
};

}  // namespace shoal::cli
