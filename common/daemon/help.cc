#include "common/daemon/help.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cctype>
#include <cstdlib>
#include <string_view>

#include "common/base/version.h"

namespace shoal {
namespace {

std::string Shown(const OptionInfo& option) {
  if (option.shown_default.empty() || option.argument) return option.help;
  if (!option.help.ends_with(')')) return fmt::format("{} (default: {})", option.help, option.shown_default);
  return fmt::format("{}; default: {})", option.help.substr(0, option.help.size() - 1), option.shown_default);
}

std::string ArgumentName(const OptionInfo& option) { return option.many ? option.name + "..." : option.name; }

std::string Usage(const ProgramInfo& info) {
  std::string usage = info.program;
  for (const OptionInfo& o : info.options) {
    if (o.argument) usage += o.required ? " " + ArgumentName(o) : " [" + ArgumentName(o) + "]";
  }
  return usage + " [options]";
}

std::string ForPeople(const ProgramInfo& info) {
  std::string arguments, flags;
  for (const OptionInfo& o : info.options) {
    std::string name = o.argument ? ArgumentName(o)
                                  : fmt::format("{}--{}{}", o.letter.empty() ? "" : "-" + o.letter + ", ", o.name,
                                                o.value.empty() ? "" : " " + o.value);
    std::string row = name.size() > 24 ? fmt::format("  {}\n  {:26}{}\n", name, "", Shown(o))
                                       : fmt::format("  {:26}{}\n", name, Shown(o));
    (o.argument ? arguments : flags) += row;
  }
  std::string text = fmt::format("{}\n\nUsage: {}\n", info.summary, Usage(info));
  if (!arguments.empty()) text += "\nArguments:\n" + arguments;
  if (!flags.empty()) text += "\nOptions:\n" + flags;
  if (info.has_config) {
    text += fmt::format(
        "\nOptions can also be set in the environment (as {}NAME) and in the configuration file (as 'name = value').\n"
        "The command line takes precedence over the environment, and the environment over the file.\n",
        info.environment);
  }
  if (!info.epilogue.empty()) text += "\n" + info.epilogue + "\n";
  return text;
}

std::string ManPage(const ProgramInfo& info, const std::string& section) {
  std::string name = info.program;
  std::ranges::replace(name, ' ', '-');
  std::string text = ManHead(name, section, info.summary);
  text += fmt::format(".SH SYNOPSIS\n.B {}\n.SH DESCRIPTION\n{}\n", ManText(Usage(info)), ManText(info.summary));
  std::string arguments, flags;
  for (const OptionInfo& o : info.options) {
    std::string names =
        o.argument ? "\\fI" + ManText(ArgumentName(o)) + "\\fR" : "\\fB\\-\\-" + ManText(o.name) + "\\fR";
    if (!o.letter.empty()) names = "\\fB\\-" + o.letter + "\\fR, " + names;
    if (!o.argument && !o.value.empty()) names += " \\fI" + ManText(o.value) + "\\fR";
    (o.argument ? arguments : flags) += fmt::format(".TP\n{}\n{}\n", names, ManText(Shown(o)));
  }
  if (!arguments.empty()) text += ".SH ARGUMENTS\n" + arguments;
  if (!flags.empty()) text += ".SH OPTIONS\n" + flags;
  if (info.has_config) {
    text += fmt::format(
        ".SH FILES\n.TP\n.I {}\nConfiguration file, with lines of the form \"name = value\". The names are those of the "
        "long options.\n.SH ENVIRONMENT\n.TP\n.B {}\\fINAME\\fR\nSets the option \\fINAME\\fR, written in capitals and with "
        "_ instead of \\-. The command line takes precedence over the environment, and the environment over the "
        "configuration file.\n",
        ManText(info.config_path), info.environment);
  }
  if (!info.epilogue.empty()) {
    text += ".SH NOTES\n";
    for (size_t at = 0; at <= info.epilogue.size();) {
      size_t end = std::min(info.epilogue.find('\n', at), info.epilogue.size());
      std::string line = info.epilogue.substr(at, end - at);
      text += line.empty() ? ".PP\n" : ManText(line) + "\n";
      at = end + 1;
    }
  }
  return text + ".SH SEE ALSO\n.BR shoal (1)\n";
}

std::string ExampleFile(const ProgramInfo& info) {
  std::string text = fmt::format(
      "# Configuration of {}; see '{} --help'. Commented-out lines show the default, or the kind of value.\n",
      info.program, info.program);
  for (const OptionInfo& o : info.options) {
    if (o.argument || o.command_line_only) continue;
    const std::string& value = o.shown_default.empty() ? o.value : o.shown_default;
    text += fmt::format("\n# {}\n#{} = {}\n", o.help, o.name, value.empty() ? "false" : value);
  }
  return text;
}

std::string ForShells(const ProgramInfo& info) {
  std::string text;
  for (const OptionInfo& o : info.options) {
    std::string value = o.choices.empty() ? o.value : fmt::format("{}", fmt::join(o.choices, "|"));
    text += fmt::format("{}{}\t{}\t{}\n", o.argument ? "" : "--", o.name, value, o.help);
  }
  return text;
}

}  // namespace

std::string ManText(const std::string& text) {
  std::string escaped;
  bool line_begins = true;
  for (char c : text) {
    if (line_begins && (c == '.' || c == '\'')) escaped += "\\&";
    line_begins = c == '\n';
    if (c == '\\') escaped += "\\e";
    else if (c == '-') escaped += "\\-";
    else if (c == '\'') escaped += "\\(aq";
    else if (c == '~') escaped += "\\(ti";
    else if (c == '^') escaped += "\\(ha";
    else escaped += c;
  }
  return escaped;
}

std::string ManHead(const std::string& name, const std::string& section, const std::string& summary) {
  std::string title = name, what = summary.substr(0, summary.find_last_not_of('.') + 1);
  std::ranges::transform(title, title.begin(), [](unsigned char c) { return std::toupper(c); });
  return fmt::format(".TH \"{}\" {} \"\" \"Shoal {}\" \"Shoal\"\n.nh\n.ad l\n.SH NAME\n{} \\- {}\n", ManText(title),
                     section, Version(), ManText(name), ManText(what));
}

std::string Help(const ProgramInfo& info) {
  const char* asked = getenv("SHOAL_HELP");
  std::string_view form = asked ? asked : "";
  if (form == "man1" || form == "man8") return ManPage(info, std::string(form.substr(3)));
  if (form == "config") return ExampleFile(info);
  if (form == "complete") return ForShells(info);
  return ForPeople(info);
}

}  // namespace shoal
