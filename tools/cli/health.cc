// shoal health [CODE]: what is wrong, what it means, and what to do.
#include "metaserver/survey/health.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "common/cluster/certainty.h"
#include "common/proto/events.pb.h"
#include "common/report/causes.h"
#include "common/report/event.h"
#include "common/report/status.h"
#include "tools/cli/cluster_command.h"

namespace shoal::cli {
namespace {

constexpr int kExitNotKnown = 4;

std::string AllCodes() {
  std::string text = "Codes:\n";
  size_t width = 0;
  for (const auto& code : meta::HealthCodes()) width = std::max(width, code.code.size());
  for (const auto& code : meta::HealthCodes()) text += fmt::format("  {:<{}}  {}\n", code.code, width, code.meaning);
  return text;
}

nlohmann::ordered_json CodeJson(const meta::HealthCode& code) {
  return {
      {"code", code.code}, {"severity", SeverityName(code.severity)}, {"meaning", code.meaning}, {"next", code.next}};
}

// With those that only a newer metaserver knows, which point into `overview`.
std::vector<meta::HealthCode> CodesFor(const pb::Overview& overview) {
  std::vector<meta::HealthCode> codes(meta::HealthCodes().begin(), meta::HealthCodes().end());
  for (const pb::HealthCheck& check : overview.checks()) {
    if (std::ranges::count(codes, std::string_view(check.code()), &meta::HealthCode::code) > 0) continue;
    codes.push_back(
        {check.code(), check.severity(), "The metaserver is newer than this program.", "upgrade this program"});
  }
  return codes;
}

// No trouble, so it is no check. Of backups that were made with `shoal meta backup` the metaserver knows nothing.
std::optional<pb::HealthCheck> BackupNote(const pb::Overview& overview) {
  const pb::BackupState& backups = overview.backups();
  if (!overview.has_backups() || backups.newest_ns() != 0 || overview.cluster_backup().current_ns() != 0)
    return std::nullopt;
  // It is a matter of seconds until one is found on the chunkservers, or made.
  if (overview.cluster_backup().mode() == pb::ClusterBackupState::ON) return std::nullopt;
  pb::HealthCheck note;
  note.set_code("NO_BACKUP");
  if (backups.directory().empty()) {
    note.set_text(
        "there is no metadata backup, unless you make them yourself; without the metadata all files are lost");
    note.set_next(
        "set backup = DIR in /etc/shoal/metaserver.conf and restart the metaserver, or run: shoal meta backup FILE");
  } else {
    note.set_text("there is no metadata backup in " + backups.directory() + " yet");
    note.set_next("to make one now: shoal meta backup FILE");
  }
  return note;
}

std::string NotesText(const pb::Overview& overview, nlohmann::ordered_json& json) {
  std::vector<pb::HealthCheck> notes(overview.notes().begin(), overview.notes().end());
  if (const auto backup = BackupNote(overview)) notes.insert(notes.begin(), *backup);
  std::string text;
  for (const pb::HealthCheck& note : notes) {
    json.push_back({{"code", note.code()}, {"text", note.text()}, {"next", note.next()}});
    text += fmt::format("\nNote: {}.\n    next: {}\n", Printable(note.text()), note.next());
  }
  return text;
}

}  // namespace

int RunHealth(const Arguments& arguments) {
  ClusterCommand command("health", "Explains what is wrong with the cluster and how to fix it, or what a code means.");
  std::string wanted;
  command.options().Argument("CODE", &wanted, "Explain only this code of 'shoal status'", false);
  command.options().Epilogue(
      AllCodes() +
      "\nExit status: 0 the cluster is healthy (or CODE does not apply), 1 something is wrong, 3 no metaserver answers, 4 it is not known yet whether CODE applies.");
  if (auto exit = command.Parse(arguments)) return *exit;
  std::ranges::transform(wanted, wanted.begin(), [](char c) { return c == '-' ? '_' : static_cast<char>(toupper(c)); });
  if (!wanted.empty() && !meta::FindHealthCode(wanted)) {
    std::vector<std::string> known;
    for (const auto& code : meta::HealthCodes()) known.emplace_back(code.code);
    auto near = Nearest(wanted, known);
    return command.Fail(Failure::Usage(
        fmt::format("there is no code '{}'{}", wanted, near ? fmt::format(": did you mean '{}'?", *near) : "")));
  }
  if (auto exit = command.Connect()) return *exit;
  auto top = AskOverview(command.metaserver());
  if (!top) return command.Fail(NoAnswer(top.error(), command.settings()));
  WarnOfLosses(command, *top);
  nlohmann::ordered_json checks = nlohmann::ordered_json::array();
  std::string text;
  bool trouble = false;
  for (const auto& code : CodesFor(top->overview())) {
    nlohmann::ordered_json one = CodeJson(code), found = nlohmann::ordered_json::array();
    std::string lines, next;
    const auto like =
        static_cast<size_t>(std::ranges::count(top->overview().checks(), code.code, &pb::HealthCheck::code));
    const size_t shown = wanted.empty() ? FindingsShown(like) : like;
    for (const auto& check : top->overview().checks()) {
      if (check.code() != code.code) continue;
      found.push_back(check.text());
      if (found.size() == 1 && !check.next().empty()) one["next"] = check.next();
      if (found.size() > shown) continue;
      lines += "    - " + Printable(check.text()) + "\n";
      const std::string line = "    next: " + check.next() + "\n";
      if (!check.next().empty() && next.find(line) == next.npos) next += line;
    }
    if (shown < like)
      lines += fmt::format("    - and {} more; to list them: shoal health {}\n", like - shown, code.code);
    if (next.empty()) next = fmt::format("    next: {}\n", code.next);
    const bool here = !found.empty();
    if (wanted.empty() ? !here : wanted != code.code) continue;
    trouble |= here && code.severity >= pb::WARNING;
    one["found"] = std::move(found);
    const std::string_view cause = here ? CauseOf(top->overview(), code.code) : "";
    if (!cause.empty()) one["cause"] = cause;
    checks.push_back(std::move(one));
    if (wanted.empty() && !cause.empty()) continue;
    lines += EffectsText(top->overview(), code.code, "      ");
    next += AdviceForEffects(top->overview(), code.code, "    ");
    text += fmt::format("{}{} ({}){}\n{}    {}\n{}", text.empty() ? "" : "\n", code.code, SeverityName(code.severity),
                        here ? "" : ": does not apply now", lines, code.meaning, next);
  }
  const std::string& not_known = top->overview().status().not_known();
  int exit = trouble ? kExitNo : kExitDone;
  const bool counts_chunks = wanted.starts_with("CHUNKS_") || wanted == "PARTS_CROWDED" || wanted == "OLD_COPY_WAITS";
  if (counts_chunks && Assess(trouble, not_known) == Assessment::kNotKnownYet) {
    text = fmt::format("It is not known yet whether {} applies: {}.\n", wanted, not_known);
    exit = kExitNotKnown;
  }
  if (text.empty()) text = "All is well.\n";
  nlohmann::ordered_json notes = nlohmann::ordered_json::array();
  if (wanted.empty()) text += NotesText(top->overview(), notes);
  return command.Answer({{"healthy", exit == kExitDone},
                         {"complete", not_known.empty()},
                         {"checks", std::move(checks)},
                         {"notes", std::move(notes)}},
                        text, exit);
}

}  // namespace shoal::cli
