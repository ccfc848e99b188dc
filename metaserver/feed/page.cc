#include "metaserver/feed/page.h"

#include <linux/capability.h>

#include <algorithm>

#include "common/cluster/service_records.h"
#include "metaserver/namespace/key_root.h"
#include "metaserver/namespace/permission.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {
namespace {

constexpr size_t kPathBytesInPage = 1 << 20;

// The old or the new path of a changed name, limited to what the feed's reader is allowed to see.
struct End {
  enum Where { kElsewhere, kHidden, kAbove, kInside };
  Where where = kElsewhere;  // where the name lies relative to the path that the reader asked for
  std::optional<std::string> path{};
};

bool IsBelow(std::string_view path, std::string_view directory) {
  return path.size() > directory.size() && path.starts_with(directory) && path[directory.size()] == '/';
}

bool IsGatewaysOwn(const std::string& path) {
  return path.contains(kGatewayDirectory) && ("/" + path + "/").contains("/" + std::string(kGatewayDirectory) + "/");
}

// Classifies `path` relative to the requested path `wanted`. The S3 gateway's own directory is left out unless it was
// requested. Any other path that the reader may not see is kHidden, even outside `wanted`; otherwise the reader could
// guess hidden names by requesting paths.
End EndOf(PastNames::Path path, const std::string& wanted) {
  if (path.text && IsGatewaysOwn(*path.text) && !IsGatewaysOwn(wanted)) return {};
  if (!path.visible) return {End::kHidden};
  if (!path.text || wanted.empty()) return {End::kInside, std::move(path.text)};
  if (*path.text == wanted) return {End::kInside, ""};
  if (IsBelow(*path.text, wanted)) return {End::kInside, path.text->substr(wanted.size() + 1)};
  return IsBelow(wanted, *path.text) ? End{End::kAbove, ""} : End();
}

void AddHidden(const NumberedRecord& numbered, pb::ReadFeedResponse& response) {
  const bool follows =
      !response.entries().empty() && response.entries().rbegin()->record().kind() == pb::FeedRecord::HIDDEN;
  pb::FeedEntry* entry = follows ? &*response.mutable_entries()->rbegin() : response.add_entries();
  entry->set_number(numbered.number);
  entry->mutable_record()->set_kind(pb::FeedRecord::HIDDEN);
  entry->mutable_record()->set_time_ns(numbered.record.time_ns());
}

void AddEntry(const NumberedRecord& numbered, End end, End old_end, pb::ReadFeedResponse& response) {
  using Stored = pb::FeedRecord;
  const Stored::Kind kind = numbered.record.kind();
  const bool moves = numbered.record.has_old_place() || kind == Stored::MOVED_IN || kind == Stored::MOVED_OUT;
  const auto counts = [moves](const End& one) { return one.where >= (moves ? End::kAbove : End::kInside); };
  if (!counts(end) && !counts(old_end)) {
    if (end.where == End::kHidden || old_end.where == End::kHidden) AddHidden(numbered, response);
    return;
  }
  pb::FeedEntry* entry = response.add_entries();
  entry->set_number(numbered.number);
  Stored& record = *entry->mutable_record() = numbered.record;
  if (!counts(end)) {
    end = std::move(old_end);
    record.set_kind(kind == Stored::EXCHANGED ? Stored::MOVED_IN : Stored::MOVED_OUT);
    if (kind == Stored::EXCHANGED) record.set_inode(record.other_inode());
    if (kind == Stored::EXCHANGED) record.set_type(record.other_type());
  } else if (counts(old_end)) {
    entry->set_old_path(old_end.path.value_or(""));
  } else if (record.has_old_place()) {
    record.set_kind(Stored::MOVED_IN);
  }
  if (end.path) entry->set_path(std::move(*end.path));
  if (end.where == End::kAbove) record.clear_inode();
  record.clear_place();
  record.clear_old_place();
  record.clear_other_inode();
  record.clear_other_type();
}

// Adds a change feed entry, without a path, for a file whose parent directories are unknown. The file may be in another
// user's private directory, so only a reader with CAP_DAC_READ_SEARCH learns who changed it.
Task<Status> AddUnplaced(const Namespace& ns, const pb::ReadFeedRequest& request, const NumberedRecord& numbered,
                         pb::ReadFeedResponse& response) {
  bool within = true;
  auto confine = [&](View& view) -> Status {
    TRY_ASSIGN(within, IsInRoot(view, request.caller(), InodeId(numbered.record.inode())));
    return {};
  };
  CO_TRY(co_await ns.driver.Submit(confine));
  if (!within) co_return Status();
  AddEntry(numbered, {End::kInside}, {}, response);
  if (!IsCapable(request.caller(), CAP_DAC_READ_SEARCH))
    response.mutable_entries()->rbegin()->mutable_record()->clear_actor();
  co_return Status();
}

}  // namespace

Task<Result<size_t>> FillFeedPage(const Namespace& ns, NameHints& hints, uint64_t feed,
                                  const pb::ReadFeedRequest& request, std::span<const NumberedRecord> records,
                                  pb::ReadFeedResponse& response) {
  const auto is_of_user = [&](const pb::FeedRecord& record) {
    return !request.has_user() || (record.actor().has_uid() && record.actor().uid() == request.user());
  };
  // For an unprivileged reader, apply the user filter only later, to visible entries. Otherwise the filter would reveal
  // who made the hidden changes.
  const bool sees_all = IsCapable(request.caller(), CAP_DAC_READ_SEARCH);
  std::vector<NumberedRecord> wanted;
  for (const NumberedRecord& numbered : records) {
    const pb::FeedRecord& record = numbered.record;
    if (!record.place().name().empty()) hints.Note(InodeId(record.inode()), record.place().name());
    if ((!sees_all || is_of_user(record)) && record.kind() != pb::FeedRecord::UNLISTED) wanted.push_back(numbered);
  }
  const std::string_view path = request.path();
  PastNames names(ns, hints, request.caller(), feed, InodeId(request.inode()), path.substr(path.rfind('/') + 1));
  CO_TRY(co_await names.Load(wanted));
  size_t bytes = 0, count = records.size();
  for (const NumberedRecord& numbered : wanted) {
    if (bytes > kPathBytesInPage) {
      count = numbered.number - records.front().number;
      break;
    }
    const auto end_at = [&](const pb::FeedPlace& place) {
      PastNames::Path found = names.PathOf(numbered, place);
      bytes += found.text ? found.text->size() : 0;
      return EndOf(std::move(found), request.path());
    };
    const pb::FeedRecord& record = numbered.record;
    if (record.has_place()) {
      AddEntry(numbered, end_at(record.place()), record.has_old_place() ? end_at(record.old_place()) : End(), response);
    } else if (record.inode() != request.inode()) {
      CO_TRY(co_await AddUnplaced(ns, request, numbered, response));
    } else if (request.path().empty()) {
      AddEntry(numbered, {End::kInside, ""}, {}, response);
    }
  }
  const auto is_others = [&](const pb::FeedEntry& entry) {
    return entry.record().kind() != pb::FeedRecord::HIDDEN && !is_of_user(entry.record());
  };
  auto* entries = response.mutable_entries();
  entries->erase(std::remove_if(entries->begin(), entries->end(), is_others), entries->end());
  co_return count;
}

}  // namespace shoal::meta
