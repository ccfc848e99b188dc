// shoal mv SOURCE... TARGET: renames and moves within one cluster.
#include <fmt/format.h>

#include <set>

#include "client/include/shoal/file_system.h"
#include "client/trees/same_file.h"
#include "common/report/values.h"
#include "tools/cli/files/commands.h"
#include "tools/cli/files/file_command.h"

namespace shoal::cli {
namespace {

// The command-line options of `shoal mv`.
struct MvOptions {
  bool keep = false, verbose = false;
  bool to_directory = false;  // the new name ends with a slash
};

// Returns the reason why `source` may not replace the existing `there`, or an Error with code kOk if it may.
Error CheckReplace(FileTree& tree, const Node& source, const Node& there, const Spot& target) {
  const std::string from = tree.Shown(source), to = tree.Shown(there);
  const Result<bool> leads = LeadsTo(tree, source, tree, there);
  if (!leads) return {leads.error().code, fmt::format("cannot stat '{}': {}", from, Why(leads.error()))};
  bool same = there.IsSame(source) || *leads;
  // `source` is a symbolic link that leads to the inode of `there`, which has several hard links. If it leads there by
  // a different name, replacing `there` loses no data, so the two don't count as the same file.
  if (*leads && !there.IsDirectory() && there.attr.nlink > 1) {
    Result<Spot> behind = FindSpot(tree, source.path.Text());
    if (behind) behind = FollowLinks(tree, std::move(*behind));
    same = !behind || (behind->name == target.name && behind->directory.IsSame(target.directory));
  }
  if (same) return {ErrorCode::kExists, fmt::format("'{}' and '{}' are the same file", from, to)};
  if (there.IsDirectory() && !source.IsDirectory())
    return {ErrorCode::kIsDirectory, fmt::format("cannot overwrite directory '{}' with non-directory '{}'", to, from)};
  if (!there.IsDirectory() && source.IsDirectory())
    return {ErrorCode::kNotDirectory, fmt::format("cannot overwrite non-directory '{}' with directory '{}'", to, from)};
  return {ErrorCode::kOk, ""};
}

// Moves by copying and deleting, for when a rename fails because source and target are under different directory
// quotas. Returns an error if `to` was not created. Source files that can't be removed are reported through `run`, not
// returned.
Status MoveBetweenQuotas(FileCommand& run, FileTree& tree, const Spot& from, const Spot& to, bool replace) {
  WatchCalls([&run](const Progress& done) {
    if (!run.json())
      run.ShowProgress(fmt::format("Copying: {}, {}", Count(done.files, "file"), FormatSize(done.bytes)));
    return true;
  });
  const auto left = tree.MoveAcross(from.directory, from.name, to.directory, to.name, replace);
  WatchCalls(nullptr);
  if (!left) return Fail(left.error());
  for (const FileTree::Left& one : *left) {
    const std::string shown = tree.Shown(one.path);
    run.Complain(shown, one.error.code, fmt::format("cannot remove '{}': {}", shown, WhyInFull(one.error)));
  }
  return {};
}

// Moves one path to `target`. `taken` means that an earlier source of this command was moved there. Returns false after
// reporting an error, or if --no-clobber keeps an existing target.
bool MoveOne(FileCommand& run, const Named& path, const Spot& target, bool taken, const MvOptions& options) {
  FileTree& tree = *path.tree;
  const std::string from = path.Shown(), to = tree.Shown(target.directory.path.Below(target.name).Text());
  const auto refuse = [&](ErrorCode code, const std::string& message) {
    run.Complain(from, code, message);
    return false;
  };
  const auto cannot_move = [&](const Error& why, std::string (*explain)(const Error&) = Why) {
    return refuse(why.code, fmt::format("cannot move '{}' to '{}': {}", from, to, explain(why)));
  };
  const std::string own = NameOf(path.path);
  if (!IsName(own)) return cannot_move({ErrorCode::kBusy, ""});
  Result<Spot> spot = FindSpot(tree, path.path);
  Result<Node> source = spot ? tree.Child(spot->directory, own) : Result<Node>(Fail(spot.error()));
  if (source && path.path.ends_with('/') && !source->IsDirectory()) source = Fail(ErrorCode::kNotDirectory);
  if (!source) return refuse(source.error().code, fmt::format("cannot stat '{}': {}", from, Why(source.error())));
  if (options.to_directory && !source->IsDirectory())
    return refuse(ErrorCode::kNotDirectory, fmt::format("cannot move '{}' to '{}/': Not a directory", from, to));
  const Result<Node> there = tree.Child(target.directory, target.name);
  if (!there && there.error().code != ErrorCode::kNotFound) return cannot_move(there.error());
  if (there) {
    if (options.keep) return false;
    if (const Error why = CheckReplace(tree, *source, *there, target); why.code != ErrorCode::kOk)
      return refuse(why.code, why.message);
    if (taken && !there->IsDirectory())
      return refuse(ErrorCode::kExists, fmt::format("will not overwrite just-created '{}' with '{}'", to, from));
  }
  Status moved = tree.Rename(spot->directory, own, target.directory, target.name, !options.keep);
  const bool copies = !moved && moved.error().code == ErrorCode::kCrossDevice;
  if (copies) moved = MoveBetweenQuotas(run, tree, *spot, target, !options.keep);
  if (!moved && options.keep && moved.error().code == ErrorCode::kExists) return false;
  if (!moved && moved.error().code == ErrorCode::kInvalidArgument && source->IsDirectory())
    return refuse(ErrorCode::kInvalidArgument,
                  fmt::format("cannot move '{}' to a subdirectory of itself, '{}'", from, to));
  if (!moved) return cannot_move(moved.error(), copies ? WhyInFull : Why);
  if (options.verbose && !run.json()) run.Print(fmt::format("renamed '{}' -> '{}'", from, to));
  return true;
}

}  // namespace

int RunMv(const Arguments& arguments) {
  FileCommand run("mv", "Renames files and directories, or moves them into another directory, without a mount.");
  MvOptions options;
  bool force = false;
  std::vector<std::string> paths;
  run.options().Flag("n,no-clobber", &options.keep, "Replace no file");
  run.options().Flag("f,force", &force, "Replace files, as always but for --no-clobber");
  run.options().Flag("v,verbose", &options.verbose, "Say what is moved");
  run.options().Arguments("PATH", &paths, "What to move, also with the wildcards * ? [...], and last the target", true);
  if (auto exit = run.Parse(arguments)) return *exit;
  if (paths.size() < 2)
    return run.Fail(Failure::Usage(fmt::format("missing destination file operand after '{}'", paths[0])));
  auto target = run.Resolve(paths.back());
  if (!target) return run.Fail(target.error());
  paths.pop_back();
  auto sources = run.Expand(paths);
  if (!sources) return run.Fail(sources.error());
  for (const Named& source : *sources) {
    if (source.tree != target->tree)
      return run.Fail(Failure::Usage("mv works within one cluster: use 'shoal cp -r', then 'shoal rm -r'"));
  }

  Result<Node> there = target->tree->Find(target->path, true);
  const bool into = there && there->IsDirectory();
  if (!into && (sources->size() > 1 || (!there && !IsAboutPath(there.error())))) {
    const Error why = there ? Error{ErrorCode::kNotDirectory, ""} : there.error();
    run.Complain("target", target->Shown(), why);
    return run.End({{"moved", 0}});
  }
  size_t moved = 0;
  options.to_directory = !into && target->path.ends_with('/');
  if (into) {
    std::set<std::string> taken;
    for (const Named& source : *sources) {
      const Spot spot{*there, NameOf(source.path)};
      if (!MoveOne(run, source, spot, taken.contains(spot.name), options)) continue;
      taken.insert(spot.name);
      ++moved;
    }
  } else if (Result<Spot> spot = FindSpot(*target->tree, target->path)) {
    moved += MoveOne(run, sources->front(), *spot, false, options);
  } else {
    run.Complain(
        target->Shown(), spot.error().code,
        fmt::format("cannot move '{}' to '{}': {}", sources->front().Shown(), target->Shown(), Why(spot.error())));
  }
  return run.End({{"moved", moved}});
}

}  // namespace shoal::cli
