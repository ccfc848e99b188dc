// shoal clone SOURCE TARGET: a copy that shares its data.
#include <fmt/format.h>

#include <cerrno>

#include "common/report/values.h"
#include "tools/cli/areas/area_command.h"
#include "tools/cli/areas/commands.h"
#include "tools/cli/areas/local_path.h"
#include "tools/cli/files/tree.h"

namespace shoal::cli {

int RunClone(const Arguments& arguments) {
  AreaCommand run("clone", "Copies a file or tree without copying its data: both share it until one is written.");
  Location source, target;
  run.Path("SOURCE", &source, "Under a mount, or shoal:/a/b; also in .snapshots", {.follow = false});
  run.Path("TARGET", &target, "The clone's path in the same cluster; it must not exist", {.follow = false});
  run.options().Epilogue(
      "Each file is of one instant. For a whole tree of one instant, clone a snapshot.\n"
      "For example: shoal clone shoal:/images/base.img shoal:/images/test.img");
  if (auto exit = run.Start(arguments)) return *exit;
  const auto original = run.fs().Lstat(source.path);
  if (!original) return run.Fail("clone", source, original.error());
  run.Doing("Cloning");
  if (const FsStatus cloned = run.fs().Clone(source.path, target.path); !cloned) {
    const auto there = run.fs().Lstat(target.path);
    std::string next;
    if (cloned.error().number == EEXIST) {
      next = "name a path that does not exist yet";
      if (there && there->type == FileType::kDirectory)
        next += ", such as " + Quoted(JoinPath(target.typed, NameOf(source.path)));
    } else if (there) {
      next = target.Shown() + " may be incomplete: check it before you use it";
    }
    return run.Fail("clone " + source.typed + " to", target, cloned.error(), next);
  }
  nlohmann::ordered_json answer{{"type", TypeName(original->type)}};
  PutName(answer, "source", source.typed);
  return run.Answer(target, answer,
                    fmt::format("Cloned the {} {} to {}.", TypeName(original->type), source.Shown(), target.Shown()));
}

}  // namespace shoal::cli
