#include "metaserver/namespace/parents.h"

#include <sys/stat.h>

#include <algorithm>
#include <string>
#include <vector>

#include "common/base/log.h"
#include "metaserver/db/scans.h"
#include "metaserver/db/store.h"
#include "metaserver/namespace/dentry.h"
#include "metaserver/txn/driver.h"

namespace shoal::meta {
namespace {

constexpr size_t kBucketsAtOnce = 256;

struct Name {
  InodeId directory, file;
  std::string text;
};

// Returns the entries in `buckets` that are not directories.
Result<std::vector<Name>> NamesOf(const std::vector<ScannedRecord>& buckets) {
  std::vector<Name> names;
  for (const ScannedRecord& record : buckets) {
    TRY_ASSIGN(const auto bucket, ParseScanned<pb::DentryBucket>(record));
    for (const pb::DentryRecord& entry : bucket.entries()) {
      if (entry.type() != S_IFDIR)
        names.push_back({InodeId(record.key.number(0)), InodeId(entry.inode()), entry.name()});
    }
  }
  return names;
}

Status AddMissing(View& view, const std::vector<Name>& names) {
  for (const Name& name : names) view.Want<pb::InodeRecord>(InodeKey(name.file));
  std::vector<const Name*> missing;
  for (const Name& name : names) {
    TRY_ASSIGN(const pb::InodeRecord* file, view.GetInode(name.file));
    if (file && !file->parent() && file->nlink() == 1) missing.push_back(&name);
  }
  for (const Name* name : missing) WantDentry(view, name->directory, name->text);
  for (const Name* name : missing) {
    TRY_ASSIGN(const Dentry now, FindDentry(view, name->directory, name->text));
    if (now.inode == name->file) view.MutableInode(name->file)->set_parent(name->directory.value);
  }
  return {};
}

}  // namespace

void AddParent(pb::InodeRecord* file, InodeId directory) {
  if (!file->parent()) return;  // the directories of its other names are unknown, so keep no list
  if (file->other_parents_size() + 2 <= kMostParents) return file->add_other_parents(directory.value);
  file->clear_parent();
  file->clear_other_parents();
}

// Keeps the last parent even when the last name is removed, since it still decides access for clients that have the
// file open.
void RemoveParent(pb::InodeRecord* file, InodeId directory) {
  auto* others = file->mutable_other_parents();
  if (others->empty()) return;
  if (const auto found = std::ranges::find(*others, directory.value); found != others->end()) {
    others->erase(found);
  } else if (file->parent() == directory.value) {
    file->set_parent(*others->rbegin());
    others->RemoveLast();
  }
}

void MoveParent(pb::InodeRecord* file, InodeId from, InodeId to) {
  // Replace the directory in place, without reordering: the first link's directory must stay in `parent`, because the
  // file is charged to that directory's quotas.
  if (file->nlink() == 1) return file->set_parent(to.value);
  const auto found = std::ranges::find(*file->mutable_other_parents(), from.value);
  if (found != file->mutable_other_parents()->end()) *found = to.value;
  else if (file->parent() == from.value) file->set_parent(to.value);
}

Task<Status> FindParents(Driver& driver, Store& store) {
  LogInfo("looking for the directories of files that an earlier version has made");
  Pages pages(store, KeyKind::kDentry, kBucketsAtOnce);
  while (pages.more()) {
    CO_TRY_ASSIGN(const Pages::Records page, co_await pages.Next());
    CO_TRY_ASSIGN(const std::vector<Name> names, NamesOf(page));
    auto add = [&](View& view) { return AddMissing(view, names); };
    CO_TRY(co_await driver.Execute(add));
    if (driver.stopping()) co_return Fail(ErrorCode::kCancelled);
  }
  auto end = [](View& view) -> Status {
    TRY(view.Get<pb::LifeRecord>(LifeKey()));
    view.Mutable<pb::LifeRecord>(LifeKey())->set_parents_known(true);
    return {};
  };
  CO_TRY(co_await driver.Execute(end));
  LogInfo("the directories of all files with one name are known");
  co_return Status();
}

}  // namespace shoal::meta
