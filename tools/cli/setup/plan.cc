#include "tools/cli/setup/plan.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "common/base/printable.h"
#include "common/daemon/child.h"

namespace shoal::cli::setup {

Outcome OutcomeOf(const Status& status, const std::string& next) {
  if (status) return {};
  return Fail(Failure::Of(
      status.error(), (next.empty() ? "remove the cause" : next) + "; then run 'shoal setup' again, in the same way"));
}

std::unexpected<Failure> Refusal(std::string why, std::string next) {
  return Fail(Failure::Of({ErrorCode::kNotPermitted, std::move(why) + "; nothing was changed"}, std::move(next)));
}

std::expected<SettingsFile, Failure> LoadSettings(const std::string& program) {
  Result<SettingsFile> file = SettingsFile::Load(program);
  if (!file) return Refusal(file.error().message, "mend that file");
  return std::move(*file);
}

void Plan::Save(const SettingsFile& file) {
  if (file.changes().empty()) return;
  Add(fmt::format("in {}: {}", file.path(), fmt::join(file.changes(), ", ")),
      [file] { return OutcomeOf(file.Save()); });
}

void Plan::Run(const std::vector<std::string>& words, const std::string& next) {
  std::string text;
  for (const std::string& word : words) text += (text.empty() ? "" : " ") + Quoted(word);
  Add(text, [words, text, next] {
    const Result<std::string> ran = RunChild(words, 10min, text);
    return OutcomeOf(ran ? Status() : Fail(ran.error()), next);
  });
}

void Plan::Start(const std::string& unit) {
  Run({"systemctl", "enable", "--now", unit}, "read its log: journalctl -u " + unit);
}

}  // namespace shoal::cli::setup
