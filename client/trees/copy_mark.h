// CopyMark: a marker file that lets an interrupted copy resume.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "client/trees/tree.h"

namespace shoal::trees {

// A marker file ".shoal-cp-..." beside the copies, which exists from the start of a long copy until it has finished.
// Its name is a hash of the sources and the target. So if the same command finds it, an earlier run was interrupted.
// Files changed since the marker was made count as that run's work if they have their source's size and mtime. A run
// locks the marker, so a second run waits for one that is still alive. The marker contains FileTree::Epoch, a text that
// changes with a power cut. If that differs now, the earlier run's data may be lost, although its names and sizes are
// there.
//
// The temporary names of files being copied begin with the marker's name. Owner: the command. Const functions may be
// called on any thread.
class CopyMark {
 public:
  // `what` identifies the sources and the target, and must be the same in each run of the command.
  CopyMark(FileTree& tree, Node directory, const std::string& what);

  // Returns the name of the marker file for the copy that `what` identifies.
  static std::string NameFor(const std::string& what);
  // Creates and locks the marker file, or takes over that of an interrupted run. If another run holds the lock, calls
  // `waits` and blocks. Without this call, an interrupted copy can't be resumed.
  Status Take(const std::function<void()>& waits);
  // Removes the marker file. Call it when everything is copied.
  void Remove();

  bool resumed() const { return resumed_; }
  // Returns whether the interrupted run's data may have been lost in a power cut, and so must be compared with the
  // source.
  bool doubtful() const { return doubtful_; }
  // Returns whether `there` is the interrupted run's finished copy of `source`, judging by size and times.
  bool IsDone(const client::Attr& source, const client::Attr& there) const;
  // Returns the temporary name of a file's copy until it is complete. The name changes with the source's size or mtime,
  // so an outdated partial copy is not resumed.
  std::string PartName(const std::string& name, const client::Attr& source) const;
  // Returns whether `name` is the marker file or one of this command's temporary files.
  bool IsOwn(const std::string& name) const { return name.starts_with(name_); }

 private:
  FileTree& tree_;
  const Node directory_;
  const std::string name_;
  std::unique_ptr<OpenFile> file_;
  bool resumed_ = false, doubtful_ = false;
  int64_t since_ = 0;  // when the first run began, in ns by the target file system's clock
};

}  // namespace shoal::trees
