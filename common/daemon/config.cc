#include "common/daemon/config.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <charconv>
#include <cstdlib>
#include <iostream>
#include <iterator>
#include <map>
#include <set>

#include "common/base/ini.h"
#include "common/base/secrets.h"
#include "common/base/version.h"
#include "common/daemon/help.h"

namespace shoal {
namespace {

using Values = std::vector<std::string>;

constexpr std::string_view kAddress = "HOST:PORT";  // what --help calls the value of an option that is one
constexpr std::string_view kKey = "key";            // the file that other files name to be read

Error Wrong(std::string message) { return Error{ErrorCode::kInvalidArgument, std::move(message)}; }

std::string VariableOf(const std::string& prefix, const std::string& name) {
  std::string variable = prefix;
  for (char c : name) variable += c == '-' ? '_' : static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
  return variable;
}

bool SameWord(std::string_view a, std::string_view b) {
  return std::ranges::equal(a, b, [](unsigned char x, unsigned char y) { return std::tolower(x) == std::tolower(y); });
}

Result<bool> ParseBool(const std::string& text) {
  for (const char* yes : {"true", "yes", "on", "1"}) {
    if (SameWord(text, yes)) return true;
  }
  for (const char* no : {"false", "no", "off", "0"}) {
    if (SameWord(text, no)) return false;
  }
  return Fail(Wrong(fmt::format("'{}' is neither true nor false", text)));
}

}  // namespace

struct Options::Impl {
  // One declared option.
  struct Entry : OptionInfo {
    std::function<Status(const Values&)> set;
    CLI::Option* cli = nullptr;
    std::string source;
    bool adds = false;      // to what another source has said
    bool has_hash = false;  // a `#` behind white space may belong to a value in a file
    bool is_input = false;  // the name of a file that is read

    bool open() const { return source.empty() || adds; }
  };

  std::string program, summary, epilogue, prefix;
  std::vector<std::unique_ptr<Entry>> entries;
  std::set<std::string> also_in_file;
  bool command_line_only = false;
  bool has_config = false;
  std::string config_flag, default_config, config_read;
  bool help = false, version = false;

  Entry& Add(const std::string& names, const std::string& help_text) {
    auto entry = std::make_unique<Entry>();
    size_t comma = names.find(',');
    entry->name = comma == names.npos ? names : names.substr(comma + 1);
    if (comma != names.npos) entry->letter = names.substr(0, comma);
    entry->help = help_text;
    entry->command_line_only = command_line_only || prefix.empty();
    entries.push_back(std::move(entry));
    return *entries.back();
  }
  Entry* Find(const std::string& name) const {
    for (const auto& entry : entries) {
      if (!entry->argument && entry->name == name) return entry.get();
    }
    return nullptr;
  }
  std::vector<std::string> FlagNames() const {
    std::vector<std::string> names{"--help"};
    for (const auto& entry : entries) {
      if (!entry->argument) names.push_back("--" + entry->name);
    }
    return names;
  }

  Status Set(Entry& entry, const Values& values, const std::string& source) {
    Status status = entry.set(values);
    if (!status) return Fail(status.error().code, source + ": " + status.error().message);
    entry.source = source;
    return {};
  }
  void Declare(CLI::App& app, Values* arguments);
  Status ReadCommandLine(const Values& arguments);
  Status TakeArguments(Values arguments);
  Status ReadFile();
  Status ReadEnvironment();
};

void Options::Impl::Declare(CLI::App& app, Values* arguments) {
  app.set_help_flag();
  app.allow_extras();
  for (const auto& entry : entries) {
    if (entry->argument) continue;
    std::string names = "--" + entry->name + (entry->letter.empty() ? "" : ",-" + entry->letter);
    entry->cli = entry->value.empty() ? app.add_flag(names) : app.add_option(names);
    if (!entry->value.empty()) {
      entry->cli->expected(1);
      entry->cli->multi_option_policy(entry->many ? CLI::MultiOptionPolicy::TakeAll : CLI::MultiOptionPolicy::TakeLast);
      if (entry->many) entry->cli->expected(1, CLI::detail::expected_max_vector_size)->allow_extra_args(false);
    }
  }
  app.add_option("arguments", *arguments)->expected(0, CLI::detail::expected_max_vector_size);
}

Status Options::Impl::ReadCommandLine(const Values& arguments) {
  CLI::App app;
  Values positional;
  Declare(app, &positional);
  // CLI11 takes "[a,b]" for a list, and "++", "%%" and "{}" for words of its own. No argument has a NUL: behind one
  // they stay what they are.
  Values guarded(arguments.rbegin(), arguments.rend());
  for (std::string& word : guarded) {
    if (!word.starts_with('-')) word.insert(0, 1, '\0');
  }
  const auto unguard = [](Values words) {
    for (std::string& word : words) std::erase(word, '\0');
    return words;
  };
  try {
    app.parse(std::move(guarded));
  } catch (const CLI::ArgumentMismatch& e) {  // "--key: 1 required  missing"
    const std::string what = e.what(), flag = what.substr(0, what.find(':'));
    const Entry* entry = flag.starts_with("--") ? Find(flag.substr(2)) : nullptr;
    return Fail(Wrong(entry && !entry->value.empty() ? fmt::format("{} needs a value: {}", flag, entry->value) : what));
  } catch (const CLI::ParseError& e) {
    return Fail(Wrong(e.what()));
  }
  for (const std::string& extra : app.remaining()) {
    if (extra == "--" || !extra.starts_with("-")) continue;
    std::string flag = extra.substr(0, extra.find('='));
    auto near = Nearest(flag, FlagNames());
    return Fail(Wrong(fmt::format("unknown flag {}{}", flag, near ? fmt::format(": did you mean {}?", *near) : "")));
  }
  for (const auto& entry : entries) {
    if (!entry->cli || entry->cli->count() == 0) continue;
    Values values = unguard(entry->cli->results());
    if (!entry->many && !values.empty()) values = {values.back()};
    TRY(Set(*entry, values, "--" + entry->name));
  }
  return help || version ? Status{} : TakeArguments(unguard(std::move(positional)));
}

Status Options::Impl::TakeArguments(Values arguments) {
  size_t next = 0;
  for (const auto& entry : entries) {
    if (!entry->argument) continue;
    if (next == arguments.size()) {
      if (entry->required) return Fail(Wrong(fmt::format("{} is missing", entry->name)));
      continue;
    }
    Values values{arguments[next++]};
    while (entry->many && next < arguments.size()) values.push_back(arguments[next++]);
    TRY(Set(*entry, values, entry->name));
  }
  if (next < arguments.size()) return Fail(Wrong(fmt::format("unexpected argument '{}'", arguments[next])));
  return {};
}

Status Options::Impl::ReadEnvironment() {
  if (prefix.empty()) return {};
  for (const auto& entry : entries) {
    if (entry->argument || entry->command_line_only || !entry->open()) continue;
    std::string variable = VariableOf(prefix, entry->name);
    const char* value = getenv(variable.c_str());
    if (value && *value) {
      TRY(Set(*entry, {value}, variable));
    }
  }
  return {};
}

Status Options::Impl::ReadFile() {
  if (!has_config) return {};
  const char* variable = getenv(VariableOf(prefix, "config").c_str());
  std::string path = config_flag, source = "--config: ";
  if (path.empty() && variable && !prefix.empty()) path = variable, source = VariableOf(prefix, "config") + ": ";
  if (path.empty()) {
    if (default_config.empty() || access(default_config.c_str(), F_OK) != 0) return {};
    path = default_config, source = "";
  }
  auto read = ReadIni(path);
  if (!read) {
    bool has_place = read.error().message.starts_with(path + ":");
    return Fail(read.error().code, (has_place ? "" : source) + read.error().message);
  }
  const std::vector<IniEntry>& lines = *read;
  config_read = path;
  std::map<std::string, std::pair<Values, int>> found;
  for (const IniEntry& line : lines) {
    Entry* entry = Find(line.key);
    if ((!entry || entry->command_line_only) && !also_in_file.contains(line.key)) {
      std::vector<std::string> known(also_in_file.begin(), also_in_file.end());
      for (const auto& e : entries) {
        if (!e->argument && !e->command_line_only) known.push_back(e->name);
      }
      auto near = Nearest(line.key, known);
      return Fail(Wrong(fmt::format("{}:{}: unknown key '{}'{}", path, line.line, WithoutSecrets(line.key),
                                    near ? fmt::format(": did you mean '{}'?", *near) : "")));
    }
    auto [at, fresh] = found.try_emplace(line.key, Values{}, line.line);
    if (!fresh && !(entry && entry->many)) {
      return Fail(
          Wrong(fmt::format("{}:{}: '{}' is already set in line {}", path, line.line, line.key, at->second.second)));
    }
    if (entry && entry->has_hash && line.Plain() != line.value) {
      fmt::print(
          stderr,
          "{}: warning: {}:{}: the '#' and what follows it are part of the value of '{}'. Put a comment on a line of its own, or such a value in double quotes\n",
          program, path, line.line, line.key);
    }
    at->second.first.push_back(entry && !entry->has_hash ? line.Plain() : line.value);
  }
  for (auto& [key, values] : found) {
    Entry* entry = Find(key);
    if (entry && entry->open()) {
      if (entry->is_input) values.first = {FileNamedIn(path, values.first.back())};
      TRY(Set(*entry, values.first, fmt::format("{}:{}", path, values.second)));
    }
  }
  return {};
}

Options::Options(std::string program, std::string summary, std::string environment) : impl_(std::make_unique<Impl>()) {
  impl_->program = std::move(program);
  impl_->summary = std::move(summary);
  impl_->prefix = std::move(environment);
}
Options::~Options() = default;

void Options::ConfigFile(std::string default_path) {
  impl_->has_config = true;
  impl_->default_config = std::move(default_path);
  bool before = std::exchange(impl_->command_line_only, true);
  Text("config", &impl_->config_flag,
       impl_->default_config.empty() ? "Configuration file"
                                     : "Configuration file (default: " + impl_->default_config + ")",
       "FILE");
  impl_->command_line_only = before;
}
void Options::Epilogue(std::string text) { impl_->epilogue = std::move(text); }
void Options::CommandLineOnly(bool only) { impl_->command_line_only = only; }
void Options::KnownInFile(const std::string& name) { impl_->also_in_file.insert(name); }

void Options::Flag(const std::string& name, bool* into, const std::string& help) {
  impl_->Add(name, help).set = [into](const Values& v) -> Status {
    TRY_ASSIGN(*into, ParseBool(v.empty() ? "true" : v.back()));
    return {};
  };
}

void Options::Text(const std::string& name, std::string* into, const std::string& help, const std::string& value) {
  auto& entry = impl_->Add(name, help);
  entry.value = value;
  entry.has_hash = value != kAddress;
  entry.is_input = name == kKey;
  entry.shown_default = *into;
  entry.set = [into](const Values& v) -> Status {
    *into = v.back();
    return {};
  };
}

void Options::List(const std::string& name, std::vector<std::string>* into, const std::string& help,
                   const std::string& value, bool adds) {
  auto& entry = impl_->Add(name, help);
  entry.value = value;
  entry.has_hash = value != kAddress;
  entry.shown_default = fmt::format("{}", fmt::join(*into, ","));
  entry.many = true;
  entry.adds = adds;
  entry.set = [into, adds](const Values& v) -> Status {
    Values parts;
    for (const std::string& list : v) std::ranges::move(SplitList(list), std::back_inserter(parts));
    if (adds) parts.insert(parts.end(), into->begin(), into->end());  // the command line is read first
    *into = std::move(parts);
    return {};
  };
}

void Options::Number(const std::string& name, uint32_t* into, const std::string& help, uint32_t low, uint32_t high) {
  auto& entry = impl_->Add(name, help);
  entry.value = "N";
  entry.shown_default = fmt::format("{}", *into);
  entry.set = [into, low, high](const Values& v) -> Status {
    const std::string& text = v.back();
    uint32_t number = 0;
    auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
    if (error != std::errc() || end != text.data() + text.size() || number < low || number > high) {
      return Fail(Wrong(high == UINT32_MAX ? fmt::format("'{}' is not a number of at least {}", text, low)
                                           : fmt::format("'{}' is not a number from {} to {}", text, low, high)));
    }
    *into = number;
    return {};
  };
}

void Options::Size(const std::string& name, uint64_t* into, const std::string& help) {
  auto& entry = impl_->Add(name, help);
  entry.value = "SIZE";
  if (*into) entry.shown_default = FormatSize(*into);
  entry.set = [into](const Values& v) -> Status {
    TRY_ASSIGN(*into, ParseSize(v.back()));
    return {};
  };
}

void Options::Rate(const std::string& name, uint64_t* into, const std::string& help) {
  auto& entry = impl_->Add(name, help);
  entry.value = "SIZE/s";
  if (*into) entry.shown_default = FormatSize(*into) + "/s";
  entry.set = [into](const Values& v) -> Status {
    TRY_ASSIGN(*into, ParseRate(v.back()));
    return {};
  };
}

void Options::Rate(const std::string& name, std::optional<uint64_t>* into, const std::string& help) {
  auto& entry = impl_->Add(name, help);
  entry.value = "SIZE/s";
  entry.shown_default = *into ? FormatSize(**into) + "/s" : "auto";
  entry.set = [into](const Values& v) -> Status {
    into->reset();
    if (SameWord(v.back(), "auto")) return {};
    const Result<uint64_t> rate = ParseRate(v.back());
    if (!rate) return Fail(Wrong(rate.error().message + ", or auto"));
    *into = *rate;
    return {};
  };
}

void Options::Time(const std::string& name, Duration* into, const std::string& help) {
  auto& entry = impl_->Add(name, help);
  entry.value = "TIME";
  if (*into != Duration{}) entry.shown_default = FormatDuration(*into);
  entry.set = [into](const Values& v) -> Status {
    TRY_ASSIGN(*into, ParseDuration(v.back()));
    return {};
  };
}

void Options::Choice(const std::string& name, std::string* into, const std::vector<std::string>& choices,
                     const std::string& help) {
  auto& entry = impl_->Add(name, help + fmt::format(": {}", fmt::join(choices, ", ")));
  entry.value = "WORD";
  entry.choices = choices;
  entry.shown_default = *into;
  entry.set = [into, choices](const Values& v) -> Status {
    auto chosen = std::ranges::find_if(choices, [&v](const std::string& choice) { return SameWord(choice, v.back()); });
    if (chosen == choices.end())
      return Fail(Wrong(fmt::format("'{}' is not one of: {}", v.back(), fmt::join(choices, ", "))));
    *into = *chosen;
    return {};
  };
}

void Options::Argument(const std::string& name, std::string* into, const std::string& help, bool required) {
  Text(name, into, help, name);
  impl_->entries.back()->argument = true;
  impl_->entries.back()->required = required;
}

void Options::Arguments(const std::string& name, std::vector<std::string>* into, const std::string& help,
                        bool required) {
  auto& entry = impl_->Add(name, help);
  entry.value = name;
  entry.many = true;
  entry.argument = true;
  entry.required = required;
  entry.set = [into](const Values& v) -> Status {
    *into = v;
    return {};
  };
}

Result<ParseOutcome> Options::Parse(const std::vector<std::string>& arguments) {
  if (!impl_->help && !impl_->Find("help")) {
    bool before = std::exchange(impl_->command_line_only, true);
    Flag("h,help", &impl_->help, "Show this help");
    impl_->command_line_only = before;
  }
  TRY(impl_->ReadCommandLine(arguments));
  if (impl_->help) {
    std::cout << Help() << std::flush;
    return ParseOutcome{false, 0};
  }
  if (impl_->version) {
    std::cout << impl_->program << ' ' << Version() << '\n' << std::flush;
    return ParseOutcome{false, 0};
  }
  TRY(impl_->ReadEnvironment());
  TRY(impl_->ReadFile());
  return ParseOutcome{};
}

ParseOutcome Options::ParseOrExplain(int argc, char** argv) {
  CommandLineOnly();
  Flag("version", &impl_->version, "Show the version");
  auto outcome = Parse(std::vector<std::string>(argv + 1, argv + argc));
  if (outcome) return *outcome;
  fmt::print(stderr, "{}: {} (see {} --help)\n", impl_->program, outcome.error().message, impl_->program);
  return {false, 2};
}

std::string Options::SourceOf(const std::string& name) const {
  for (const auto& entry : impl_->entries) {
    if (entry->name == name) return entry->source;
  }
  return {};
}

const std::string& Options::config_path() const { return impl_->config_read; }

std::string Options::Help() const {
  ProgramInfo info{
      impl_->program, impl_->summary, impl_->epilogue, impl_->prefix, impl_->has_config, impl_->default_config, {}};
  for (const auto& entry : impl_->entries) info.options.push_back(*entry);
  return ::shoal::Help(info);
}

}  // namespace shoal
