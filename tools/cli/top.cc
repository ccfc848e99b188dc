// shoal top: who does what at this moment.
#include <fmt/format.h>
#include <unistd.h>

#include <nlohmann/json.hpp>

#include "common/proto/events.pb.h"
#include "common/report/busiest.h"
#include "common/report/status.h"
#include "common/report/values.h"
#include "tools/cli/cluster_command.h"

namespace shoal::cli {
namespace {

constexpr int kTopRows = 8;  // of each sort, on a screen

// What people call a method: "GET_ATTR" is "get attr".
std::string Lower(std::string name) {
  for (char& c : name) c = c == '_' ? ' ' : static_cast<char>(tolower(c));
  return name;
}

std::string ListText(const char* title, const BusyList& list, uint32_t window_ms, bool methods = false) {
  if (list.empty()) return "";
  Table table({title, ">operations", ">latency", ">reading", ">writing", ">latency"});
  for (int i = 0; i < std::min(list.size(), kTopRows); ++i) {
    const pb::Activity& a = list[i].activity();
    table.Row({methods ? Lower(list[i].name()) : list[i].name(), FormatRate(a.operations(), window_ms),
               FormatMean(a.operation_ns(), a.operations()), FormatByteRate(a.read_bytes(), window_ms),
               FormatByteRate(a.written_bytes(), window_ms), FormatMean(a.transfer_ns(), a.reads() + a.writes())});
  }
  return "\n" + table.Text();
}

std::string ToText(const pb::TopResponse& top) {
  const pb::Activity& all = top.all();
  const uint32_t ms = top.window_ms();
  std::string text = fmt::format("metadata operations {} (latency {}), reading {}, writing {}, over the last {}\n",
                                 FormatRate(all.operations(), ms), FormatMean(all.operation_ns(), all.operations()),
                                 FormatByteRate(all.read_bytes(), ms), FormatByteRate(all.written_bytes(), ms),
                                 FormatDuration(std::chrono::milliseconds((ms + 500) / 1000 * 1000)));
  return text + ListText("mount", top.mounts(), ms) + ListText("user", NamedUsers(top), ms) +
         ListText("operation", top.operations(), ms, true) + ListText("server", top.servers(), ms) +
         ListText("directory", top.directories(), ms);
}

}  // namespace

int RunTop(const Arguments& arguments) {
  ClusterCommand command("top", "Shows the load on the cluster by mount, operation, server and directory.");
  bool once = false;
  command.options().Flag("once", &once, "Print the last few seconds once, and exit");
  command.options().Epilogue(
      "Only the busiest clients and directories are listed. With --json, but without --once: one object per line.");
  if (auto exit = command.Start(arguments)) return *exit;
  pb::TopRequest request;
  request.set_wait(true);
  for (;;) {
    auto top = command.metaserver().Call<pb::TopResponse>(pb::TOP, request);
    if (!top) return command.Fail(Failure::Unreachable(top.error(), "shoal status"));
    if (once) return command.Answer(BusiestJson(*top), ToText(*top));
    if (command.json()) {
      command.PrintLine(BusiestJson(*top));
    } else {
      fmt::print("{}{}\n", isatty(STDOUT_FILENO) ? "\x1b[H\x1b[2J" : "", PrintableLines(ToText(*top)));
    }
    fflush(stdout);
    request.set_after(top->window());
  }
}

}  // namespace shoal::cli
