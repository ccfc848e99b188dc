#include "tools/cli/areas/owners.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>

#include "common/report/areas.h"
#include "common/report/values.h"
#include "tools/cli/areas/typed.h"

namespace shoal::cli {
namespace {

using Json = nlohmann::ordered_json;

const char* KindWord(pb::OwnerKind kind) { return kind == pb::OWNER_USER ? "user" : "group"; }
std::string OwnerName(pb::OwnerKind kind, uint32_t owner) {
  return kind == pb::OWNER_USER ? UserName(owner) : GroupName(owner);
}

std::string DefaultsText(const pb::OwnerLimits& limits) {
  const std::string size = limits.has_max_bytes() ? FormatSize(limits.max_bytes()) : "";
  const std::string files = limits.has_max_files() ? Count(limits.max_files(), "file") : "";
  return size + (size.empty() || files.empty() ? "" : " and ") + files;
}

// Fetches the usage of all users or groups that the metaserver lets this caller see, sorted with the largest first.
FsResult<pb::ListOwnersResponse> ReadOwners(AreaCommand& run, const Location& dir, pb::OwnerKind kind) {
  pb::ListOwnersRequest request;
  request.set_kind(kind);
  pb::ListOwnersResponse all;
  do {
    if (!all.owners().empty()) request.set_after(all.owners().rbegin()->owner());
    TRY_ASSIGN(const pb::ListOwnersResponse part, run.Ask(&client::Engine::ListOwners, dir, request));
    all.MergeFrom(part);
    all.set_more(part.more());
  } while (all.more() && run.Step());
  std::stable_sort(all.mutable_owners()->pointer_begin(), all.mutable_owners()->pointer_end(),
                   [](const pb::OwnerUsage* a, const pb::OwnerUsage* b) {
                     return std::pair(a->bytes(), a->files()) > std::pair(b->bytes(), b->files());
                   });
  return all;
}

// The metaserver lists only the caller's own user or groups, unless the caller manages the directory.
std::vector<pb::OwnerUsage> ReadOwn(AreaCommand& run, const Location& dir, pb::OwnerKind kind) {
  const uint32_t own = kind == pb::OWNER_USER ? geteuid() : getegid();
  pb::ListOwnersRequest request;
  request.set_kind(kind);
  if (own > 0) request.set_after(own - 1);
  const auto page = run.Ask(&client::Engine::ListOwners, dir, request).value_or(pb::ListOwnersResponse());
  std::vector<pb::OwnerUsage> owners(page.owners().begin(), page.owners().end());
  if (!page.only_own()) std::erase_if(owners, [own](const pb::OwnerUsage& one) { return one.owner() != own; });
  return owners;
}

Json OwnerRow(const Location& dir, const pb::OwnerUsage& owner) {
  Json object;
  PutName(object, "directory", dir.path);
  PutName(object, "name", OwnerName(owner.kind(), owner.owner()));
  object.update(OwnerJson(owner));
  return object;
}

// Returns a text table of the owners' usage and limits, and appends the same rows to the JSON array `list`.
std::string OwnersText(const Location& dir, pb::OwnerKind kind, const pb::ListOwnersResponse& owners, Json* list) {
  Table table({KindWord(kind), ">size", ">limit", ">use", ">files", ">limit", ">use"});
  for (const pb::OwnerUsage& one : owners.owners()) {
    const pb::OwnerLimits& limits = one.limits();
    const std::string name = OwnerName(kind, one.owner());
    table.Row({name, FormatSize(one.bytes()), limits.has_max_bytes() ? FormatSize(limits.max_bytes()) : "unlimited",
               limits.has_max_bytes() ? FormatPercent(one.bytes(), limits.max_bytes()) : "-",
               std::to_string(one.files()), limits.has_max_files() ? std::to_string(limits.max_files()) : "unlimited",
               limits.has_max_files() ? FormatPercent(one.files(), limits.max_files()) : "-"});
    list->push_back(OwnerRow(dir, one));
  }
  if (table.empty()) return fmt::format("No {} has files in {}.\n", KindWord(kind), dir.Shown());
  return fmt::format("In {}:\n{}", dir.Shown(), table.Text());
}

}  // namespace

void OwnerOptions::Declare(AreaCommand& run, const std::string& verb) {
  run.options().Flag("each-user", &each_user_, verb + " the default limits of every user but root");
  run.options().Flag("each-group", &each_group_, verb + " the default limits of every group but root's");
  run.Value("user", &user_, ParseUser, verb + " one user's own limits, which replace the default", "NAME");
  run.Value("group", &group_, ParseGroup, verb + " one group's own limits", "NAME");
}

std::expected<std::optional<pb::SetOwnerQuotaRequest>, Failure> OwnerOptions::Request() const {
  const int given = each_user_ + each_group_ + user_.has_value() + group_.has_value();
  if (given == 0) return std::nullopt;
  if (given > 1)
    return std::unexpected(Failure::Usage("give only one of --each-user, --each-group, --user and --group"));
  pb::SetOwnerQuotaRequest request;
  request.set_kind(each_user_ || user_ ? pb::OWNER_USER : pb::OWNER_GROUP);
  if (const std::optional<uint32_t> owner = user_ ? user_ : group_) request.set_owner(*owner);
  return request;
}

int ChangeOwnerLimits(AreaCommand& run, const Location& dir, const pb::SetOwnerQuotaRequest& request) {
  const pb::OwnerKind kind = request.kind();
  const std::string whose = request.has_owner()
                                ? fmt::format("{} {}", KindWord(kind), Printable(OwnerName(kind, request.owner())))
                                : fmt::format("each {}", KindWord(kind));
  run.Doing("Counting what each owner has");
  const auto changed = run.Ask(&client::Engine::SetOwnerQuota, dir, request);
  if (!changed) return run.Fail("change the limits of " + whose + " in", dir, changed.error());
  if (request.remove()) {
    return run.Answer(dir, {{"removed", changed->removed()}},
                      changed->removed() ? fmt::format("Removed the limits of {} in {}.{}", whose, dir.Shown(),
                                                       request.has_owner() ? " Any default applies again." : "")
                                         : fmt::format("No limits were set for {} in {}.", whose, dir.Shown()));
  }
  const auto areas = run.AreasOver(dir, false);
  if (!areas) return run.Fail("read the quota that was just set on", dir, areas.error());
  auto owners = ReadOwners(run, dir, kind);
  if (!owners) return run.Fail("list the owners in", dir, owners.error());
  // Show the user or group that the request named. If it changed a default limit, show all owners that are near or over
  // their limits.
  pb::ListOwnersResponse shown;
  for (const pb::OwnerUsage& one : owners->owners()) {
    if (request.has_owner() ? one.owner() == request.owner() : IsOwnerNear(one)) *shown.add_owners() = one;
  }
  Json list = Json::array();
  std::string text = shown.owners().empty() ? "" : OwnersText(dir, kind, shown, &list);
  if (std::ranges::any_of(shown.owners(), [](const auto& one) { return OwnerFill(one) > 1; }))
    text += "Nothing is deleted, but whoever is over a limit can add nothing there.\n";
  if (areas->empty()) return run.Answer(dir, {{"owners", list}}, text);
  return run.Answer(dir, {{"quotas", Json::array({QuotaRow(areas->front()).Json()})}, {"owners", list}},
                    text + OwnersNote(run, dir, areas->front()));
}

int ShowOwners(AreaCommand& run, const Location& dir, const AreaList& areas, bool users, bool groups) {
  Json list = Json::array();
  std::string text;
  bool only_own = false;
  for (const pb::AreaInfo& area : areas) {
    if (!area.record().quota().has_owners() || area.path().empty()) continue;
    const Location top = dir.At(area.path());
    for (const pb::OwnerKind kind : {pb::OWNER_USER, pb::OWNER_GROUP}) {
      if (!(kind == pb::OWNER_USER ? users : groups)) continue;
      const auto owners = ReadOwners(run, top, kind);
      if (!owners) return run.Fail("list the owners in", top, owners.error());
      only_own |= owners->only_own();
      text += (text.empty() ? "" : "\n") + OwnersText(top, kind, *owners, &list);
    }
  }
  if (text.empty()) {
    const std::string how = "--each-user --size unlimited";
    text = dir.path.empty() ? "No quota is counted by owner. To begin: shoal quota set DIR " + how + "\n"
                            : fmt::format("{} is not counted by owner. To begin, an administrator runs: {}\n",
                                          dir.Shown(), run.Suggest("quota set", dir, how));
  }
  if (only_own) text += "Only your own usage is shown, as you may not manage the directory.\n";
  if (dir.hides_above) text += "Quotas above the mounted directory are not shown.\n";
  return run.Answer(dir, {{"owners", list}, {"only_own", only_own}}, text);
}

std::string OwnUsage(AreaCommand& run, const Location& dir, const AreaList& areas, Json* list) {
  std::string text;
  for (const pb::AreaInfo& area : areas) {
    if (!area.record().quota().has_owners() || area.path().empty()) continue;
    const Location top = dir.At(area.path());
    for (const pb::OwnerKind kind : {pb::OWNER_USER, pb::OWNER_GROUP}) {
      for (const pb::OwnerUsage& one : ReadOwn(run, top, kind)) {
        if (!one.limits().has_max_bytes() && !one.limits().has_max_files()) continue;
        list->push_back(OwnerRow(top, one));
        const std::string who =
            kind == pb::OWNER_USER ? "You have" : "Your group " + Printable(GroupName(one.owner())) + " has";
        text += fmt::format("{} {} in {}{}.\n", who, OwnerText(one), top.Shown(),
                            OwnerFill(one) >= 1 ? ": the limit is reached" : "");
      }
    }
  }
  return text;
}

std::string OwnersNote(const AreaCommand& run, const Location& dir, const pb::AreaInfo& area) {
  const pb::OwnerQuotas& owners = area.record().quota().owners();
  if (!area.record().quota().has_owners() || area.path().empty()) return "";
  const Location top = dir.At(area.path());
  std::string text;
  for (const pb::OwnerKind kind : {pb::OWNER_USER, pb::OWNER_GROUP}) {
    const pb::OwnerQuotas::Rules& rules = kind == pb::OWNER_USER ? owners.users() : owners.groups();
    const std::string defaults = DefaultsText(rules.defaults());
    if (defaults.empty() && rules.exceptions() == 0) continue;
    text += fmt::format("Each {} may have {} in {}{}.\n", KindWord(kind), defaults.empty() ? "any amount" : defaults,
                        top.Shown(), rules.exceptions() ? ", with " + Count(rules.exceptions(), "exception") : "");
  }
  return text + "To see the usage by owner: " + run.Suggest("quota show", top, "--users --groups") + "\n";
}

}  // namespace shoal::cli
