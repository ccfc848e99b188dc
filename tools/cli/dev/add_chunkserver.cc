// shoal dev add-chunkserver: one more server in a cluster on this machine.
#include <fmt/format.h>

#include <nlohmann/json.hpp>

#include "common/daemon/capacity.h"
#include "common/daemon/server_main.h"
#include "common/report/table.h"
#include "tools/cli/command.h"
#include "tools/cli/dev/process.h"
#include "tools/cli/dev/report.h"

namespace shoal::cli {

int RunDevAddChunkserver(const Arguments& arguments) {
  Command command("dev add-chunkserver", "Adds a chunkserver to a development cluster, and starts it.");
  std::string dir = "./shoal-dev", rack;
  uint64_t capacity = 0;
  uint32_t disks = 1;
  command.options().Text("dir", &dir, "Directory of the cluster", "DIR");
  command.options().Size("capacity", &capacity, "Bytes that it may use (default: as the others)");
  command.options().Text("rack", &rack, "Name of its rack", "RACK");
  command.options().Number("disks", &disks, "Number of data directories", 1, 64);
  if (auto exit = command.Parse(arguments)) return *exit;
  dir = AbsolutePath(dir);
  auto layout = dev::Layout::Load(dir);
  if (!layout) return command.Fail(layout.error(), "shoal dev start --dir " + Quoted(dir));
  if (Status enough = CheckCapacity((command.options().Given("capacity") ? capacity : layout->capacity) / disks);
      !enough) {
    return command.Fail(
        Failure::Usage(fmt::format("--capacity, for {}: {}", Count(disks, "disk"), enough.error().message)));
  }
  auto lock = dev::LockCluster(dir);
  if (!lock) return command.Fail(lock.error());
  layout = dev::Layout::Load(dir);  // another add may have just ended
  if (!layout) return command.Fail(layout.error());
  auto server = layout->NewServer(fmt::format("chunkserver-{}", layout->chunkservers.size() + 1));
  if (!server) return command.Fail(server.error());
  server->capacity = command.options().Given("capacity") ? capacity : layout->capacity;
  server->rack = rack;
  server->disks = disks;
  layout->chunkservers.push_back(*server);
  if (Status saved = layout->Save(); !saved) return command.Fail(saved.error());
  auto started = dev::StartServers(*layout);
  if (!started) return command.Fail(started.error(), "shoal dev status --dir " + Quoted(dir));
  Status ready = dev::AwaitWritable(*layout, 120s);
  if (!ready && ready.error().code != ErrorCode::kNoSpace)
    return command.Fail(ready.error(), "shoal dev status --dir " + Quoted(dir));
  if (!ready)
    fmt::print(stderr, "files can't be written with {} copies yet: {}\n", layout->replicas, ready.error().message);
  nlohmann::ordered_json report = dev::ReportJson(*layout);
  report["added"] = server->name;
  return command.Answer(report, fmt::format("Added {}.\n\n{}", server->name, dev::ReportText(*layout)));
}

}  // namespace shoal::cli
