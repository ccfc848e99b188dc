// The part of `shoal setup` that sets up health notifications. For mail or a webhook it writes a script, which the
// administrator may edit.
#include <fmt/format.h>
#include <unistd.h>

#include "common/base/printable.h"
#include "common/daemon/child.h"
#include "common/daemon/server_main.h"
#include "tools/cli/setup/plan.h"

namespace shoal::cli::setup {
namespace {

constexpr char kNotifyScript[] = "/etc/shoal/notify";
constexpr std::string_view kMailto = "mailto:";

constexpr char kScriptHead[] = R"(#!/bin/sh
# shoal-monitor runs this with the state as $1, a summary as $2, and a report on standard input.
# Set any variable that it needs here, such as: export https_proxy=http://proxy:3128
)";
constexpr char kMailLines[] = R"(exec mail -s "Shoal: $2" {}
)";
// The script lines that call a webhook. The URL is a secret, so curl gets it on standard input, not as an argument that
// other users could see. A redirect counts as a failed delivery.
constexpr char kWebhookLines[] = R"script(text=$(printf '%s' "$2" | sed 's/[\\"]/\\&/g')
exec curl -fsSgL --max-redirs 0 -H 'Content-Type: application/json' -d "{{\"text\": \"Shoal: $text\"}}" --config - <<'END'
url = {}
END
)script";

bool IsUrl(const std::string& target) { return target.starts_with("http://") || target.starts_with("https://"); }

Outcome PlanScript(Plan& plan, const std::string& target) {
  const bool mails = target.starts_with(kMailto);
  const std::string to = mails ? target.substr(kMailto.size()) : target;
  if (to.empty() || to.starts_with('-') || to.contains(' ') || Printable(to) != to)
    return Refusal(fmt::format("'{}' is no address", Printable(target)), "for example: --notify mailto:root");
  if (!RunChild({"sh", "-c", mails ? "command -v mail" : "command -v curl"}, 60s, "sh"))
    return Refusal(mails ? "the program mail is not installed" : "curl is not installed",
                   mails ? "apt install bsd-mailx" : "apt install curl");
  const std::string script =
      kScriptHead + (mails ? fmt::format(kMailLines, Quoted(to)) : fmt::format(kWebhookLines, to));
  const Result<std::string> present = ReadTextFile(kNotifyScript);
  if (!present) return Refusal(present.error().message, "mend that file");
  if (present->empty()) {
    plan.Add(fmt::format("write {}, which {}", kNotifyScript, mails ? "sends mail to " + to : "calls the webhook"),
             [script] { return OutcomeOf(WriteTextFile(kNotifyScript, script, 0700)); });
  } else if (!present->contains(mails ? " " + Quoted(to) + "\n" : " " + to + "\n")) {
    return Refusal(fmt::format("{} sends its messages elsewhere", kNotifyScript),
                   fmt::format("edit that file; or, to replace it: mv {0} {0}.old", kNotifyScript));
  }
  return {};
}

}  // namespace

Outcome PlanMonitor(Plan& plan, const std::string& target) {
  const bool has_script = target.starts_with(kMailto) || IsUrl(target);
  const std::string program = has_script ? kNotifyScript : AbsolutePath(target);
  if (has_script) {
    TRY(PlanScript(plan, target));
  } else if (access(program.c_str(), X_OK) != 0 || Printable(program) != program) {
    return Refusal(Printable(program) + " is not an executable file",
                   "name the program by its path, without arguments; or give mailto:ADDRESS, or a webhook's URL");
  }
  TRY_ASSIGN(SettingsFile file, LoadSettings("client"));
  if (file.Value("notify").empty()) file.Add("notify", program);
  if (file.Value("notify") != program)
    return Refusal(file.path() + " names the program " + file.Value("notify"),
                   "edit that file, and restart shoal-monitor");
  plan.Save(file);
  plan.Start("shoal-monitor");
  if (has_script) plan.Run({Program("shoal"), "monitor", "--test"}, fmt::format("correct {}", kNotifyScript));
  plan.advice += has_script ? "A test message was sent. Check that it has arrived.\n"
                            : "To send a test message: shoal monitor --test\n";
  return {};
}

}  // namespace shoal::cli::setup
