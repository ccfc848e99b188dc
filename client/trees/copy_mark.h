// CopyMark: by which a copy that was interrupted goes on.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "client/trees/tree.h"

namespace shoal::trees {

// A file ".shoal-cp-..." beside the copies, from the beginning of a command until it has copied everything. Its name
// says what is copied where. So when the same command finds it, an earlier run was interrupted, and what has come since
// it was made is that run's work. The owner holds a lock on it: a run that still lives is waited for. It contains the
// tree's epoch: if that is another now, what the earlier run has written may be lost, although its names and sizes are
// there.
//
// Files that are being copied have names that begin with the mark's; they get their own when they are whole. Owner: the
// command. Const functions: any thread.
class CopyMark {
 public:
  // `what`: the sources and the target, the same at each run.
  CopyMark(FileTree& tree, Node directory, const std::string& what);

  // The name that a mark has for `what`.
  static std::string NameFor(const std::string& what);
  // Makes it, or takes that of an interrupted run. `waits` is called if somebody else has it. Without this, nothing can
  // go on later.
  Status Take(const std::function<void()>& waits);
  // All is copied.
  void Remove();

  bool resumed() const { return resumed_; }
  // What the interrupted run has copied is to be compared before it counts.
  bool doubtful() const { return doubtful_; }
  // Whether the interrupted run has copied this file.
  bool IsDone(const client::Attr& source, const client::Attr& there) const;
  // What a file is called until it is whole: another name if the source has changed since.
  std::string PartName(const std::string& name, const client::Attr& source) const;
  // Whether a name is the mark's, or that of a part.
  bool IsOwn(const std::string& name) const { return name.starts_with(name_); }

 private:
  FileTree& tree_;
  const Node directory_;
  const std::string name_;
  std::unique_ptr<OpenFile> file_;
  bool resumed_ = false, doubtful_ = false;
  int64_t since_ = 0;  // when the first run began, by the clock of the tree
};

}  // namespace shoal::trees
