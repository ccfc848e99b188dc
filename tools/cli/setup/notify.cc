// The part of `shoal setup` that sets up health notifications. For mail or a webhook it writes a script, which the
// administrator may edit.
#include <fmt/format.h>
#include <unistd.h>

#include <regex>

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
// other users could see. A redirect counts as a failed delivery. So does the text with which the connectors of Teams
// report one, under the status 200.
constexpr char kWebhookLines[] = R"script(text=$(printf '%s' "$2" | sed 's/[\\"]/\\&/g')
body=$(printf '{}' "Shoal: $text")
answer=$(curl -sSgL --fail-with-body --max-redirs 0 -H 'Content-Type: application/json' -d "$body" --config - <<'END'
url = {}
END
)
status=$?
printf '%s\n' "$answer"
case $answer in *'delivery failed'*) exit 1 ;; esac
exit $status
)script";

// Returns the JSON that the service behind `url` takes, with %s for the message. The services have many host names, so
// go by the paths of their URLs.
std::string_view BodyFor(const std::string& url) {
  if (std::regex_search(url, std::regex("/api/(v[0-9]+/)?webhooks/")) && !url.ends_with("/slack"))  // Discord
    return R"({"content": "%s", "allowed_mentions": {"parse": []}})";
  if (url.contains("/triggers/manual/") || url.contains("/webhookb2/"))  // Teams
    return R"({"type": "message", "attachments": [{"contentType": "application/vnd.microsoft.card.adaptive", )"
           R"("content": {"type": "AdaptiveCard", "version": "1.2", )"
           R"("body": [{"type": "TextBlock", "wrap": true, "text": "%s"}]}}]})";
  return R"({"text": "%s"})";
}

// Debian installs Exim with `mail`, set up for local mail only. It then accepts any other message, and returns it to
// root's mailbox.
Outcome CheckMailLeaves(Plan& plan, const std::string& to) {
  constexpr char kExim[] = "/usr/sbin/exim4",
                 kNameRelay[] = "name your site's mail relay: dpkg-reconfigure exim4-config";
  if (access(kExim, X_OK) != 0) return {};
  const Result<std::string> route = RunChild({kExim, "-bt", to}, 60s, "exim4");
  if (!route)
    return Refusal(fmt::format("this machine can't send mail: {}", Printable(route.error().message)), kNameRelay);
  if (!route->contains("smtp"))
    plan.advice +=
        fmt::format("Mail to {} stays on this machine. To get it elsewhere, add your address to /etc/aliases, and {}\n",
                    to, kNameRelay);
  return {};
}

bool IsUrl(const std::string& target) { return target.starts_with("http://") || target.starts_with("https://"); }

Outcome PlanScript(Plan& plan, const std::string& target) {
  const bool mails = target.starts_with(kMailto);
  const std::string to = mails ? target.substr(kMailto.size()) : target;
  if (to.empty() || to.starts_with('-') || to.contains(' ') || Printable(to) != to)
    return Refusal(fmt::format("'{}' is no address", Printable(target)), "for example: --notify mailto:root");
  if (!RunChild({"sh", "-c", mails ? "command -v mail" : "command -v curl"}, 60s, "sh"))
    return Refusal(mails ? "the program mail is not installed" : "curl is not installed",
                   mails ? "apt install bsd-mailx" : "apt install curl");
  if (mails) {
    TRY(CheckMailLeaves(plan, to));
  }
  const std::string script =
      kScriptHead + (mails ? fmt::format(kMailLines, Quoted(to)) : fmt::format(kWebhookLines, BodyFor(to), to));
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
