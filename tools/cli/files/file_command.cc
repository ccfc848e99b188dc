#include "tools/cli/files/file_command.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <clocale>
#include <cstring>

#include "client/trees/remote_tree.h"
#include "common/report/values.h"
#include "tools/cli/words.h"

namespace shoal::cli {
namespace {

// Returns whether the argument is a group of one-letter options, such as "-rf".
bool IsLetters(const std::string& argument) {
  return argument.size() > 1 && argument[0] == '-' && argument[1] != '-' && argument.find('=') == argument.npos;
}

}  // namespace

std::string WhyInFull(const Error& error) {
  const std::string why = Why(error);
  return error.message.empty() || why.contains(error.message) ? why : fmt::format("{} ({})", why, error.message);
}

FileCommand::FileCommand(const std::string& verb, const std::string& summary)
    : command_(verb, summary), at_terminal_(isatty(STDOUT_FILENO) == 1) {
  std::setlocale(LC_CTYPE, "C.UTF-8");  // so that the wildcard '?' matches a character, not a byte
}

// ---- paths ----

std::expected<Named, Failure> FileCommand::Resolve(const std::string& path, bool local) {
  Result<Place> place = ParsePlace(path);
  if (!place) return std::unexpected(Failure::Usage(place.error().message));
  if (!place->remote) {
    if (!local) {
      const std::string& verb = command_.verb();
      return std::unexpected(Failure::Usage(
          fmt::format("'{}' is a local path: write shoal:/path for one in the file system, or use '{}' without shoal",
                      path, verb)));
    }
    if (!local_) local_ = MakeLocalTree();
    return Named{local_.get(), place->path};
  }
  std::shared_ptr<FileTree>& tree = clusters_[place->cluster];
  if (!tree) {
    ClientSettings settings = command_.settings();
    if (!place->cluster.empty()) settings.meta = {place->cluster};
    settings.known = std::make_shared<KnownCluster>();  // one command may use paths in several clusters
    TRY_ASSIGN(const auto shared, ConnectLibrary(settings, command_.verb()));
    for (const auto& [name, known] : clusters_) {
      if (known && known->Id() == shared->link->cluster_uuid) tree = known;
    }
    if (!tree) tree = trees::MakeRemoteTree(shared, place->cluster.empty() ? "shoal:" : "shoal://" + place->cluster);
  }
  return Named{tree.get(), place->path};
}

std::expected<std::vector<Named>, Failure> FileCommand::Expand(const std::vector<std::string>& paths, bool local) {
  std::vector<Named> all;
  for (const std::string& path : paths) {
    TRY_ASSIGN(const Named named, Resolve(path, local));
    if (named.tree == local_.get()) {
      all.push_back(named);  // the shell has already expanded wildcards in local paths
      continue;
    }
    Result<std::vector<std::string>> found = ExpandWildcards(*named.tree, named.path);
    if (!found) {
      const Error why{found.error().code, fmt::format("cannot expand '{}': {}", path, Why(found.error()))};
      return std::unexpected(Failure::Of(why, "shoal status"));
    }
    for (std::string& one : *found) all.push_back(Named{named.tree, std::move(one)});
  }
  return all;
}

// ---- output ----

void FileCommand::Complain(const std::string& path, ErrorCode code, const std::string& message) {
  const MutexLock lock(mutex_);
  errors_.push_back({{"path", path}, {"code", std::string(ErrorName(code))}, {"message", message}});
  if (command_.json()) return;
  progress_.Clear();
  fmt::print(stderr, "shoal {}: {}\n", command_.verb(), Printable(message));
}

void FileCommand::Complain(const std::string& what, const std::string& path, const Error& error) {
  // For kNotEmpty, include the server's message: the directory may look empty but still have snapshots.
  const auto explain = error.code == ErrorCode::kNotEmpty ? WhyInFull : Why;
  Complain(path, error.code, fmt::format("{} '{}': {}", what, path, explain(error)));
}

void FileCommand::Warn(const std::string& message) {
  const MutexLock lock(mutex_);
  if (command_.json()) return;
  progress_.Clear();
  fmt::print(stderr, "shoal {}: {}\n", command_.verb(), Printable(message));
}

void FileCommand::Print(std::string_view name, char end) {
  std::string shown = at_terminal_ && end != '\0' ? Printable(name) : std::string(name);
  shown += end;
  fwrite(shown.data(), 1, shown.size(), stdout);
}

void FileCommand::ShowProgress(const std::string& text) {
  const MutexLock lock(mutex_);
  progress_.Show(text);
}

int FileCommand::End(nlohmann::ordered_json answer, int failed) {
  progress_.Clear();
  if (command_.json()) {
    if (!errors_.empty()) answer["errors"] = errors_;
    return command_.Answer(std::move(answer), "", errors_.empty() ? kExitDone : failed);
  }
  if (const bool flushed = fflush(stdout) == 0; !flushed || ferror(stdout)) {
    const int error = flushed ? EIO : errno;
    Complain("standard output", CodeOfErrno(error), fmt::format("write error: {}", std::strerror(error)));
  }
  return errors_.empty() ? kExitDone : failed;
}

nlohmann::ordered_json NodeJson(const FileTree& tree, const Node& node) {
  const client::Attr& attr = node.attr;
  return {{"path", tree.Shown(node)},
          {"type", FileTypeName(attr.mode)},
          {"mode", fmt::format("{:04o}", attr.mode & 07777)},
          {"links", attr.nlink},
          {"uid", attr.uid},
          {"gid", attr.gid},
          {"size_bytes", attr.size},
          {"modified", FormatTime(attr.mtime_ns)}};
}

// ---- arguments ----

Arguments WithHumanSizes(const Arguments& arguments) {
  Arguments changed;
  bool human = false;
  for (auto it = arguments.begin(); it != arguments.end(); ++it) {
    std::string word = *it;
    if (word == "--") {
      changed.insert(changed.end(), it, arguments.end());
      break;
    }
    if (IsLetters(word) && (arguments.size() > 1 || word.size() > 2) && std::erase(word, 'h') > 0) human = true;
    if (word != "-" || *it == "-") changed.push_back(std::move(word));
  }
  if (human) changed.insert(changed.begin(), "--human-readable");
  return changed;
}

Arguments WithSmallR(const Arguments& arguments) {
  Arguments changed = arguments;
  const auto end = std::ranges::find(changed, "--");
  for (auto it = changed.begin(); it != end; ++it) {
    if (IsLetters(*it)) std::ranges::replace(*it, 'R', 'r');
  }
  return changed;
}

Result<uint64_t> ParseCount(const std::string& option, const std::string& text) {
  if (const auto number = WholeNumber<uint64_t>(text)) return *number;
  return Fail(ErrorCode::kInvalidArgument, fmt::format("{}: '{}' is not a number", option, text));
}

}  // namespace shoal::cli
