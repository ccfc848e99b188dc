// shoal: the command line. One table of verbs; each verb is a file of its own.
#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <string_view>
#include <utility>

#include "common/base/log.h"
#include "common/base/printable.h"
#include "common/daemon/config.h"
#include "common/daemon/help.h"
#include "fuse/mount.h"
#include "tools/cli/areas/commands.h"
#include "tools/cli/clients/clients.h"
#include "tools/cli/command.h"
#include "tools/cli/complete.h"
#include "tools/cli/files/commands.h"

namespace shoal::cli {
namespace {

// Verbs that belong together, as --help shows them.
struct Group {
  const char* title;
  std::vector<Verb> verbs;
};

const std::vector<Group>& Groups() {
  static const std::vector<Group> groups = {
      {"Development cluster on this machine",
       {{"dev start", "[--dir DIR]", "Start a cluster, or the parts of it that are down, and mount it", RunDevStart},
        {"dev status", "[--dir DIR]", "Show which parts are running", RunDevStatus},
        {"dev stop", "[--dir DIR]", "Unmount and stop it; the data stays", RunDevStop},
        {"dev add-chunkserver", "[--dir DIR]", "Add a chunkserver", RunDevAddChunkserver},
        {"dev wipe", "[--dir DIR]", "Stop it and delete its data", RunDevWipe}}},
      {"Mounts",
       {{"mount", "[SOURCE] DIR", "Mount the file system", RunMount},
        {"umount", "DIR", "Unmount the file system", RunUmount},
        {"cache warm", "PATH...", "Read files into a mount's cache on this machine's disk", RunCacheWarm},
        {"cache show", "PATH...", "Show how much of them is there", RunCacheShow},
        {"cache drop", "PATH...", "Remove them from the cache", RunCacheDrop}}},
      {"Files, without a mount",
       {{"ls", "[-l] PATH...", "List directories", RunLs},
        {"cat", "PATH...", "Write files to standard output", RunCat},
        {"cp", "[-r] SOURCE... TARGET", "Copy between this machine and the cluster, in parallel", RunCp},
        {"mv", "SOURCE... TARGET", "Rename or move", RunMv},
        {"rm", "[-r] PATH...", "Remove", RunRm},
        {"mkdir", "[-p] PATH...", "Make directories", RunMkdir},
        {"du", "[-sh] PATH...", "Show how much space directories use", RunDu},
        {"find", "PATH... [-name '*.gz']", "List the files below directories that pass tests", RunFind},
        {"tail", "[-f] PATH...", "Show the ends of files", RunTail}}},
      {"Trash",
       {{"trash on", "DIR [--keep 7d]", "Keep what is removed below a directory for a while", RunTrashOn},
        {"trash off", "DIR", "Stop keeping it", RunTrashOff},
        {"trash list", "DIR [--all]", "List what can be brought back", RunTrashList},
        {"trash empty", "DIR", "Delete that for good", RunTrashEmpty},
        {"undelete", "PATH", "Bring back a removed file or tree", RunUndelete}}},
      {"Quotas",
       {{"quota set", "DIR --size 5TB", "Limit the size or the number of files below a directory", RunQuotaSet},
        {"quota show", "[DIR]", "Show usage, limits, and when they will be reached", RunQuotaShow},
        {"quota remove", "DIR", "Remove a quota", RunQuotaRemove}}},
      {"Snapshots and clones",
       {{"snapshot create", "DIR [NAME]", "Keep a directory as it is now, under .snapshots/NAME", RunSnapshotCreate},
        {"snapshot list", "PATH", "List snapshots, or the versions of a file", RunSnapshotList},
        {"snapshot diff", "DIR [NAME...]", "List what has changed since a snapshot, or between two", RunSnapshotDiff},
        {"snapshot rename", "DIR NAME NEW", "Rename a snapshot", RunSnapshotRename},
        {"snapshot delete", "DIR NAME...", "Delete snapshots", RunSnapshotDelete},
        {"snapshot schedule", "DIR", "Take snapshots regularly, and delete the old ones", RunSnapshotSchedule},
        {"held", "DIR [--user USER]", "Show what only snapshots and the trash still hold", RunHeld},
        {"restore", "PATH --from NAME", "Make a file or tree what it was in a snapshot", RunRestore},
        {"undo", "DIR --user USER --since TIME", "Revert one user's changes", RunUndo},
        {"clone", "SOURCE TARGET", "Copy a file or tree without copying its data", RunClone},
        {"mirror", "SOURCE shoal://OTHER/DIR", "Keep a directory of another cluster in step", RunMirror}}},
      {"Change feeds",
       {{"changes on", "DIR [--keep 7d]", "Record who changes what below a directory", RunChangesOn},
        {"changes off", "DIR", "Stop recording, and delete the records", RunChangesOff},
        {"changes show", "PATH", "Show how much is recorded, and since when", RunChangesShow},
        {"changes list", "PATH [--since TIME]", "List the recorded changes", RunChangesList},
        {"watch", "PATH [--cursor FILE]", "Print changes as they happen, from any machine", RunWatch}}},
      {"Monitoring",
       {{"status", "[--watch]", "Show health, activity, servers and clients", RunStatus},
        {"health", "[CODE]", "Explain what is wrong and how to fix it", RunHealth},
        {"monitor", "--notify PROGRAM", "Run a program whenever the health changes", RunMonitor},
        {"top", "[--once]", "Show the load by mount, operation, server and directory", RunTop},
        {"web", "[--open]", "Show all that in a browser on this machine", RunWeb},
        {"bench", "DIR", "Measure the speed of a mount, and show what limits it", RunBench},
        {"events", "[--follow]", "List recent events", RunEvents},
        {"why", "PATH|CHUNK|SERVER", "Show what happened to a file, chunk or server, and why", RunWhy},
        {"servers", "[SERVER...]", "List chunkservers and their disks", RunServers},
        {"df", "[PATH]", "Show used and free space", RunDf},
        {"stat", "PATH", "Show a file's attributes, its chunks and where their copies are", RunStat},
        {"leases", "[PATH]", "List the leases under which mounts cache files", RunLeases},
        {"fsck", "[PATH]", "Check that every file has all its copies", RunFsck}}},
      {"Clients",
       {{"clients", "", "List the mounts and programs that use the cluster", RunClients},
        {"locks", "[PATH]", "List who holds file locks, and who waits for them", RunLocks},
        {"evict", "CLIENT", "End a client's session, which frees its locks", RunEvict}}},
      {"Maintaining chunkservers",
       {{"safe-to-stop", "SERVER...", "Check whether servers can be stopped without losing access to files",
         RunSafeToStop},
        {"maintenance", "SERVER --for 30m", "Let a server be down for a while without repairing its chunks elsewhere",
         RunMaintenance},
        {"remove", "SERVER", "Remove an empty or dead server from the cluster", RunRemove},
        {"rack", "SERVER LABEL", "Set the rack of a server", RunRack},
        {"class", "SERVER LABEL", "Set the class of a server, such as ssd", RunClass},
        {"placement check", "[PATH]", "List chunks whose copies could be spread better over racks and hosts",
         RunPlacementCheck}}},
      {"Number of copies",
       {{"replicas set", "N PATH [--recursive]", "Set the number of copies of a file, or of new files in a directory",
         RunReplicasSet},
        {"replicas show", "[PATH]", "Show the number of copies, and changes in progress", RunReplicasShow}}},
      {"Erasure coding and storage policies",
       {{"policy set", "PATH --code 4+2", "Set how files are stored once they are cold", RunPolicySet},
        {"policy show", "[PATH]", "Show a policy, how far it is reached, and what waits", RunPolicyShow},
        {"policy apply", "PATH [--wait]", "Code and move files now, whatever their age", RunPolicyApply},
        {"policy pause", "", "Stop converting chunks, and moving them between classes", RunPolicyPause},
        {"policy resume", "", "Go on with that", RunPolicyResume}}},
      {"Rebalancing and draining",
       {{"rebalance status", "", "Show how evenly the servers are filled, and what is moving", RunRebalanceStatus},
        {"rebalance plan", "", "Show what rebalancing would move", RunRebalancePlan},
        {"rebalance start", "[--finish-by 2h] [--wait]", "Start rebalancing now, or resume it after a stop",
         RunRebalanceStart},
        {"rebalance stop", "", "Stop rebalancing and draining", RunRebalanceStop},
        {"rebalance set", "--rate RATE", "Set its threshold, rate and time of day", RunRebalanceSet},
        {"drain", "SERVER|DISK [--wait]", "Move all chunks off a server or disk", RunDrain},
        {"undrain", "SERVER|DISK", "Put a server or disk back into use", RunUndrain}}},
      {"Metadata",
       {{"meta backup", "FILE", "Back up the metadata of a running cluster", RunMetaBackup},
        {"meta restore", "FILE --to DIR", "Restore the metadata from a backup", RunMetaRestore},
        {"meta repair", "FILE --dir DIR", "Repair damaged metadata with a backup", RunMetaRepair},
        {"meta init", "--dir DIR", "Start anew with an empty file system where there has been one", RunMetaInit},
        {"meta adopt", "--dir DIR", "Serve this metadata, although the metaserver knows of other", RunMetaAdopt},
        {"meta set-aside", "--dir DIR", "Move a metaserver's metadata out of the way", RunMetaSetAside},
        {"meta check", "[FILE | --dir DIR]", "Check the metadata for errors", RunMetaCheck},
        {"meta unknown", "", "List replicas that belong to no known chunk", RunMetaUnknown}}},
      {"Standby metaservers",
       {{"meta standby status", "", "Show which metaserver is the primary, and how far the others are",
         RunMetaStandbyStatus},
        {"meta standby enable", "", "Let other metaservers join as standbys", RunMetaStandbyEnable},
        {"meta switch-to", "NAME", "Make a standby the primary", RunMetaSwitchTo},
        {"meta standby remove", "NAME", "Remove a standby from the cluster", RunMetaStandbyRemove},
        {"meta standby readdress", "ADDRESS...", "Tell the metaservers their new addresses", RunMetaStandbyReaddress},
        {"meta standby force", "NAME", "Make the last survivor the primary", RunMetaStandbyForce},
        {"meta standby disable", "", "Go back to one metaserver", RunMetaStandbyDisable}}},
      {"Administration",
       {{"setup", "[DIR...]", "Make this machine a server or a client of a cluster", RunSetup},
        {"sync", "[PATH]", "Write what the servers have received to their disks", RunSync},
        {"scrub", "[PATH]", "Read and compare all copies, and repair damage", RunScrub},
        {"mode", "[read-only | normal]", "Show or change whether the file system is read-only", RunMode},
        {"key create", "[--meta HOST]", "Create the secret key that all parts of a cluster share", RunKeyCreate},
        {"key install", "", "Put the key of a cluster, read from standard input, in its place", RunKeyInstall},
        {"key client", "NAME", "Make a key for a client that may do less", RunKeyClient},
        {"key list", "", "List the client keys", RunKeyList},
        {"key revoke", "NAME", "Take a client key back", RunKeyRevoke},
        {"key add", "", "Change the cluster's key, step 1: add a new one", RunKeyAdd},
        {"key use", "", "Step 2: use it", RunKeyUse},
        {"key drop", "", "Step 3: end the old one", RunKeyDrop},
        {"version", "", "Show the versions of Shoal, its protocol and the kernel", RunVersion}}},
  };
  return groups;
}

constexpr const char* kSummary = "a distributed file system with replication and checksums";
constexpr const char* kEpilogue =
    "PATH is shoal:/a/b, or shoal://HOST[:PORT]/a/b in another cluster. Except in ls,\n"
    "cp and the other file commands, PATH may also be inside a mount.\n"
    "Every command accepts --help and --json.\n"
    "Exit status: 0 success, 1 failure or the answer no, 2 usage error, 3 the cluster\n"
    "can't be reached. fsck also uses 4: nothing is lost, but copies are missing.\n";

constexpr const char* kEveryday = R"(Everyday commands:
  dev start                   Try Shoal: start a cluster on this machine
  setup [DIR...]              Make this machine a server or a client
  mount [SOURCE] DIR          Mount the file system
  umount DIR                  Unmount it
  status                      Show health, activity, servers and clients
  health                      Explain what is wrong and how to fix it
  df [PATH]                   Show used and free space
  ls PATH...                  List directories, without a mount
  cp [-r] SOURCE... TARGET    Copy between this machine and the cluster
  snapshot create DIR [NAME]  Keep a directory as it is now
  restore PATH --from NAME    Make a file or tree what it was in a snapshot
  undelete PATH               Bring back a removed file or tree from the trash
  quota set DIR --size 5TB    Limit what a directory may hold

'shoal help COMMAND' explains one command; 'shoal help all' describes them all.
)";
constexpr size_t kHelpWidth = 80;

std::vector<Verb> AllVerbs() {
  std::vector<Verb> all;
  for (const Group& group : Groups()) all.insert(all.end(), group.verbs.begin(), group.verbs.end());
  return all;
}

// shoal(1), which names the pages of the verbs.
void PrintManPage() {
  std::string text = ManHead("shoal", "1", kSummary);
  text +=
      ".SH SYNOPSIS\n.B shoal\n.I COMMAND\n[arguments] [options]\n.SH COMMANDS\nEach command has a page of its own, shoal\\-\\fICOMMAND\\fR(1).\n";
  for (const Group& group : Groups()) {
    text += fmt::format(".SS {}\n", ManText(group.title));
    for (const Verb& verb : group.verbs) {
      text += fmt::format(".TP\n\\fBshoal {}\\fR {}\n{}\n", ManText(verb.name), ManText(verb.arguments),
                          ManText(verb.summary));
    }
  }
  fmt::print(
      "{}.SH NOTES\n{}.SH SEE ALSO\n.BR shoal\\-metaserver (8),\n.BR shoal\\-chunkserver (8),\n.BR mount.fuse.shoal (8)\n",
      text, ManText(kEpilogue));
}

// As the variable SHOAL_HELP asks (common/daemon/help.h); false: it doesn't.
bool PrintHelpForPrograms() {
  const char* asked = getenv("SHOAL_HELP");
  std::string_view form = asked ? asked : "";
  if (form == "man1") PrintManPage();
  for (const Verb& verb : AllVerbs()) {
    if (form == "complete") fmt::print("{}\t{}\t{}\n", verb.name, verb.arguments, verb.summary);
  }
  return form == "man1" || form == "complete";
}

// "  Trash: trash on|off|list|empty, undelete", on as many lines as it takes.
std::string ShortList(const Group& group) {
  std::vector<std::string> items;
  for (const Verb& verb : group.verbs) {
    const std::string name = verb.name, family = name.substr(0, name.rfind(' ') + 1);
    const auto same =
        std::ranges::find(items, family, [](const auto& item) { return item.substr(0, item.rfind(' ') + 1); });
    if (family.empty() || same == items.end()) items.push_back(name);
    else *same += "|" + name.substr(family.size());
  }
  std::string text, line = fmt::format("  {}:", group.title);
  for (const std::string& item : items) {
    if (line.size() + item.size() + 2 > kHelpWidth) text += std::exchange(line, "     ") + "\n";
    line += " " + item + (&item == &items.back() ? "\n" : ",");
  }
  return text + line;
}

void PrintUsage(std::FILE* to) {
  fmt::print(to, "Shoal: {}.\n\nUsage: shoal COMMAND [arguments] [options]\n", kSummary);
}

void PrintOverview(std::FILE* to) {
  PrintUsage(to);
  fmt::print(to, "\n{}\nAll commands:\n", kEveryday);
  for (const Group& group : Groups()) fmt::print(to, "{}", ShortList(group));
  fmt::print(to, "\n{}", kEpilogue);
}

// A line for each verb whose name begins with `only`. tools/reference reads this.
void PrintHelp(std::FILE* to, std::string_view only = {}) {
  PrintUsage(to);
  for (const Group& group : Groups()) {
    std::string rows;
    for (const Verb& verb : group.verbs) {
      if (!only.empty() && !std::string_view(verb.name).starts_with(only)) continue;
      rows += fmt::format("  {:33} {}\n", fmt::format("{} {}", verb.name, verb.arguments), verb.summary);
    }
    if (!rows.empty()) fmt::print(to, "\n{}:\n{}", group.title, rows);
  }
  fmt::print(to, "\n{}", kEpilogue);
}

int Unknown(const Arguments& arguments) {
  std::vector<std::string> all;
  for (const Verb& verb : AllVerbs()) all.emplace_back(verb.name);
  // The words that begin the names of verbs: "meta ", "meta standby ".
  std::string group;
  size_t words = 0;
  for (; words < arguments.size(); ++words) {
    const std::string longer = group + arguments[words] + " ";
    if (std::ranges::none_of(all, [&longer](const std::string& name) { return name.starts_with(longer); })) break;
    group = longer;
  }
  const bool ends = words == arguments.size();
  if (!group.empty() && (ends || arguments[words] == "--help" || arguments[words] == "-h")) {
    PrintHelp(ends ? stderr : stdout, group);
    return ends ? kExitUsage : kExitDone;
  }
  std::string said = group + arguments[words];
  auto near = Nearest(said, all);
  Command command(arguments[0], "");
  bool json = std::ranges::find(arguments, "--json") != arguments.end();
  std::string message = said.starts_with('-') ? fmt::format("options come after the command: shoal COMMAND {}", said)
                                              : fmt::format("there is no command '{}'{}", said,
                                                            near ? fmt::format(": did you mean '{}'?", *near) : "");
  if (json) {
    command.Parse({"--json"});
    return command.Fail(Failure::Usage(message, "shoal --help"));
  }
  fmt::print(stderr, "shoal: {}\n  next: shoal --help\n", Printable(message));
  return kExitUsage;
}

}  // namespace

int Main(int argc, char** argv) {
  Arguments arguments(argv + 1, argv + argc);
  if (arguments.empty()) {
    PrintOverview(stderr);
    return kExitUsage;
  }
  SilenceLog();  // what is printed is for people; the mount and the servers have logs of their own
  if (arguments[0] == "help" && arguments.size() > 1) {  // shoal help status: as shoal status --help
    arguments.erase(arguments.begin());
    arguments.push_back("--help");
  }
  if (arguments[0] == "--help" || arguments[0] == "-h" || arguments[0] == "help") {
    if (!PrintHelpForPrograms()) PrintOverview(stdout);
    return kExitDone;
  }
  if (arguments == Arguments{"all", "--help"}) {
    PrintHelp(stdout);
    return kExitDone;
  }
  if (arguments[0] == "__complete") return Complete(Arguments(arguments.begin() + 1, arguments.end()), AllVerbs());
  if (arguments[0] == fuse::kWorkerVerb) fuse::RunWorker();
  if (arguments[0] == "--version") arguments[0] = "version";
  size_t words = 0;
  const std::vector<Verb> verbs = AllVerbs();
  const Verb* verb = FindVerb(verbs, arguments, &words);
  if (!verb) return Unknown(arguments);
  return verb->run(Arguments(arguments.begin() + static_cast<ptrdiff_t>(words), arguments.end()));
}

}  // namespace shoal::cli

int main(int argc, char** argv) { return shoal::cli::Main(argc, argv); }
