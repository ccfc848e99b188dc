// shoal __complete WORD...: behind the completion of bash, zsh and fish (tools/packaging/completion/). The options come
// from the verbs themselves, as those of --help do.
#include "tools/cli/complete.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <pwd.h>

#include <algorithm>
#include <cstdlib>
#include <iostream>
#include <set>
#include <sstream>

#include "common/proto/meta.pb.h"
#include "tools/cli/areas/commands.h"
#include "tools/cli/cluster.h"

namespace shoal::cli {
namespace {

// A line of SHOAL_HELP=complete.
struct Offered {
  std::string name, value, help;
  bool flag() const { return name.starts_with("--"); }
};

std::vector<Offered> OptionsOf(const Verb& verb) {
  std::stringstream said;
  setenv("SHOAL_HELP", "complete", 1);
  std::streambuf* before = std::cout.rdbuf(said.rdbuf());
  verb.run({"--help"});
  std::cout.rdbuf(before);
  std::vector<Offered> options;
  for (std::string line; std::getline(said, line);) {
    size_t first = line.find('\t'), second = line.find('\t', first + 1);
    if (second == line.npos) continue;
    options.push_back({line.substr(0, first), line.substr(first + 1, second - first - 1), line.substr(second + 1)});
  }
  return options;
}

void Offer(const std::string& word, const std::string& meaning = {}) {
  fmt::print("{}{}{}\n", word, meaning.empty() ? "" : "\t", meaning);
}

Arguments ClusterOptionsIn(const Arguments& words) {
  Arguments config;
  for (size_t i = 0; i + 1 < words.size(); ++i) {
    if (words[i] == "--config" || words[i] == "--meta" || words[i] == "--key")
      config.insert(config.end(), {words[i], words[i + 1]});
  }
  return config;
}

// Others choose these names, and shells expand what is offered.
void OfferIfPlain(const std::string& name) {
  if (Quoted(name) == name && !name.starts_with(':')) Offer(name);
}

void OfferSnapshots(const std::string& path, const Arguments& words) {
  Arguments arguments = ClusterOptionsIn(words);
  arguments.push_back(path);
  std::ranges::for_each(SnapshotNames(arguments), OfferIfPlain);
}

void OfferUsers() {
  while (const passwd* user = getpwent()) OfferIfPlain(user->pw_name);
}

// Of the cluster that the words before, the environment or the usual file name.
void OfferServers(const Arguments& words) {
  ClientSettings settings;
  settings.patience = 500ms;
  Options options("shoal", "");
  settings.Declare(options);
  if (!options.Parse(ClusterOptionsIn(words))) return;
  auto cluster = Cluster::Connect(settings, "complete", false);
  if (!cluster) return;
  auto servers = (*cluster)->Run((*cluster)->engine().ListServers());
  if (!servers) return;
  for (const auto& server : servers->servers()) Offer(server.name(), server.state());
}

// `kind`: how --help calls the value: "FILE", "SERVER", "read-only|normal". `given`: the arguments so far.
void OfferValues(const std::string& kind, const Arguments& words, const Arguments& given) {
  const bool takes_snapshots = words[0] == "restore" || (words[0] == "snapshot" && words[1] != "create");
  if (kind == "NAME" && takes_snapshots && !given.empty()) return OfferSnapshots(given[0], words);
  if (kind == "USER") return OfferUsers();
  if (kind == "SOURCE" || kind == "TARGET") return Offer(":files");
  if (kind.find("SERVER") != kind.npos) return OfferServers(words);
  if (kind.find("DIR") != kind.npos) return Offer(":directories");
  if (kind.find("FILE") != kind.npos || kind.find("PATH") != kind.npos) return Offer(":files");
  if (kind.find('|') == kind.npos) return;
  std::istringstream choices(kind);
  for (std::string choice; std::getline(choices, choice, '|');) Offer(choice);
}

// The words that can follow these in the name of a verb.
void OfferVerbs(const std::vector<Verb>& verbs, const Arguments& before) {
  const std::string begin = before.empty() ? "" : fmt::format("{} ", fmt::join(before, " "));
  std::set<std::string> seen;
  for (const Verb& verb : verbs) {
    if (!std::string_view(verb.name).starts_with(begin)) continue;
    const std::string rest = verb.name + begin.size(), word = rest.substr(0, rest.find(' '));
    if (seen.insert(word).second) Offer(word, word == rest ? verb.summary : "");
  }
}

}  // namespace

int Complete(const Arguments& words, const std::vector<Verb>& verbs) {
  const Arguments whole(words.begin(), words.end() - (words.empty() ? 0 : 1));  // the last one is being typed
  size_t behind = 0;
  const Verb* verb = FindVerb(verbs, whole, &behind);
  if (!verb) return OfferVerbs(verbs, whole), kExitDone;
  const std::vector<Offered> options = OptionsOf(*verb);
  Arguments given;
  for (size_t i = behind; i + 1 < words.size(); ++i) {
    const bool value = i > behind && std::ranges::any_of(options, [&](const Offered& o) {
                         return o.name == words[i - 1] && !o.value.empty();
                       });
    if (words[i].starts_with("-") || value) continue;
    const bool split = !given.empty() && (words[i] == ":" || words[i - 1] == ":");  // as bash does with shoal:/a
    (split ? given.back() : given.emplace_back()) += words[i];
  }
  const std::string& last = words[words.size() - 2];
  for (const Offered& o : options) {
    if (o.flag() && o.name == last && !o.value.empty()) return OfferValues(o.value, words, given), kExitDone;
  }
  if (words.back().starts_with("-")) {
    for (const Offered& o : options) {
      if (o.flag()) Offer(o.name, o.help);
    }
    return kExitDone;
  }
  // The argument that stands here: the last one, if it may be repeated.
  std::vector<std::string> arguments;
  for (const Offered& o : options) {
    if (!o.flag()) arguments.push_back(o.name);
  }
  if (!arguments.empty()) OfferValues(arguments[std::min(given.size(), arguments.size() - 1)], words, given);
  return kExitDone;
}

}  // namespace shoal::cli
