// FileCommand: what the commands on files share (ls, cat, cp ...).
#pragma once

#include <cstdio>
#include <map>
#include <memory>
#include <mutex>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "tools/cli/cluster_command.h"
#include "tools/cli/files/place.h"
#include "tools/cli/files/tree.h"
#include "tools/cli/progress.h"

namespace shoal::cli {

// Why, followed by the error's own message if that says more.
std::string WhyInFull(const Error& error);

// "shoal:/a/b", as it stands in a tree. A plain value.
struct Named {
  FileTree* tree = nullptr;
  std::string path;
  std::string Shown() const { return tree->Shown(path); }
};

// One run of a command on files: its options, the clusters that its paths name, and its errors. It goes on with the
// rest after an error, as the coreutils do, and tells of each: at once, or, with --json, in its answer. Owner: the
// command; main's thread, but for what says otherwise.
class FileCommand {
 public:
  FileCommand(const std::string& verb, const std::string& summary);

  Options& options() { return command_.options(); }
  bool json() const { return command_.json(); }
  // A value: end now with it.
  std::optional<int> Parse(const Arguments& arguments) { return command_.Parse(arguments); }
  int Fail(const Failure& failure) const { return command_.Fail(failure); }

  // The tree in which a path lies; its cluster is connected to. Local paths are refused, unless `local`.
  std::expected<Named, Failure> Resolve(const std::string& path, bool local = false);
  // The same for several. In those of clusters, *, ? and [...] stand for names as in a shell, unless a directory has
  // that very name. What matches nothing stays as it is.
  std::expected<std::vector<Named>, Failure> Expand(const std::vector<std::string>& paths, bool local = false);

  // Any thread: an error after which the command goes on. `path`: what it is about, as people write it.
  void Complain(const std::string& path, ErrorCode code, const std::string& message);
  // "cannot remove 'shoal:/x': No such file or directory"
  void Complain(const std::string& what, const std::string& path, const Error& error);
  // Any thread: something that is no error.
  void Warn(const std::string& message);

  // Any thread: a line on standard output, or a part that ends otherwise: as it is, or printable at a terminal.
  void Print(std::string_view name, char end = '\n');
  // Any thread: how far it is, at a terminal.
  bool shows_progress() const { return progress_.shown(); }
  void ShowProgress(const std::string& text);

  // The end: prints the answer with --json. The exit code: 0, or `failed` after errors.
  int End(nlohmann::ordered_json answer, int failed = kExitNo);

 private:
  ClusterCommand command_;
  std::unique_ptr<FileTree> local_;
  std::map<std::string, std::shared_ptr<FileTree>> clusters_;  // by HOST[:PORT]; one may have several
  const bool at_terminal_;
  std::mutex mutex_;  // guards what follows
  ProgressLine progress_;
  nlohmann::ordered_json errors_ = nlohmann::ordered_json::array();
};

// The paths that a pattern stands for; the pattern itself if there are none.
Result<std::vector<std::string>> ExpandWildcards(FileTree& tree, const std::string& pattern);

// What --json says of a file.
nlohmann::ordered_json NodeJson(const FileTree& tree, const Node& node);

// -h beside other arguments stands for sizes that people can read, as with the coreutils; alone it asks for help.
Arguments WithHumanSizes(const Arguments& arguments);
// -R is -r.
Arguments WithSmallR(const Arguments& arguments);
// A number as `option` needs it; else the error names that.
Result<uint64_t> ParseCount(const std::string& option, const std::string& text);
// What the process takes away from the modes of new files.
uint32_t Umask();

}  // namespace shoal::cli
