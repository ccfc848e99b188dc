#include "tools/cli/command.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "common/report/json.h"

namespace shoal::cli {
namespace {

std::string SchemaOf(const std::string& verb) {
  std::string name = verb;
  std::ranges::replace(name, ' ', '_');
  std::ranges::replace(name, '-', '_');
  return "shoal." + name + "/1";
}

void PrintJson(const nlohmann::ordered_json& object) { fmt::print("{}\n", JsonText(object, 2)); }

}  // namespace

const Verb* FindVerb(const std::vector<Verb>& verbs, const Arguments& arguments, size_t* words) {
  for (const Verb& verb : verbs) {
    std::string_view rest = verb.name;
    for (*words = 1; *words <= arguments.size() && arguments[*words - 1] == rest.substr(0, rest.find(' ')); ++*words) {
      if (!rest.contains(' ')) return &verb;
      rest.remove_prefix(rest.find(' ') + 1);
    }
  }
  return nullptr;
}

Failure Failure::Of(const Error& error, std::string next) {
  return {kExitNo, std::string(ErrorName(error.code)),
          error.message.empty() ? std::string(ErrorName(error.code)) : error.message, std::move(next)};
}

Failure Failure::Usage(std::string message, std::string next) {
  return {kExitUsage, "INVALID_ARGUMENT", std::move(message), std::move(next)};
}

Failure Failure::Unreachable(const Error& error, std::string next) {
  Failure failure = Of(error, std::move(next));
  failure.exit = kExitUnreachable;
  return failure;
}

Command::Command(const std::string& verb, const std::string& summary, const std::string& environment)
    : verb_(verb), options_("shoal " + verb, summary, environment) {
  options_.CommandLineOnly(true);
  options_.Flag("json", &json_, "Print JSON, for programs");
}

std::optional<int> Command::Parse(const Arguments& arguments) {
  auto outcome = options_.Parse(arguments);
  if (outcome && outcome->run) return std::nullopt;
  if (outcome) return outcome->exit_code;
  json_ = json_ || std::ranges::find(arguments, "--json") != arguments.end();
  return Fail(Failure::Usage(outcome.error().message, "shoal " + verb_ + " --help"));
}

int Command::Answer(nlohmann::ordered_json object, const std::string& text, int exit) const {
  if (json_) {
    nlohmann::ordered_json answer{{"schema", SchemaOf(verb_)}};
    answer.update(object);
    if (!warnings_.empty()) answer["warnings"] = warnings_;
    PrintJson(answer);
  } else {
    fmt::print("{}{}", PrintableLines(text), text.empty() || text.ends_with('\n') ? "" : "\n");
  }
  fflush(stdout);
  return exit;
}

void Command::Warn(std::string text) {
  if (!json_) fmt::print(stderr, "shoal {}: {}\n", verb_, Printable(text));
  warnings_.push_back(std::move(text));
}

void Command::PrintEvent(const char* event, const nlohmann::ordered_json& object) const {
  nlohmann::ordered_json line{{"event", event}};
  line.update(object);
  PrintLine(line);
}

void Command::PrintLine(const nlohmann::ordered_json& object) const {
  nlohmann::ordered_json line{{"schema", SchemaOf(verb_)}};
  line.update(object);
  if (!warnings_.empty()) line["warnings"] = warnings_;
  fmt::print("{}\n", JsonText(line));
  fflush(stdout);
}

int Command::Fail(const Failure& given) const {
  Failure failure = given;
  if (failure.next.empty()) failure.next = "shoal " + verb_ + " --help";
  if (json_) {
    const nlohmann::ordered_json error{{"code", failure.code}, {"message", failure.message}, {"next", failure.next}};
    // On one line, since it may end a stream of lines.
    fmt::print("{}\n", JsonText({{"schema", SchemaOf(verb_)}, {"error", error}}));
    fflush(stdout);
  } else {
    // These pass on what other programs have said. Elsewhere, a newline is part of a name.
    const bool has_lines = verb_.starts_with("dev ") || verb_ == "setup" || verb_ == "mount";
    fmt::print(stderr, "shoal {}: {}\n", verb_, (has_lines ? PrintableLines : Printable)(failure.message));
    if (!failure.next.empty()) fmt::print(stderr, "  next: {}\n", Printable(failure.next));
  }
  return failure.exit;
}

}  // namespace shoal::cli
