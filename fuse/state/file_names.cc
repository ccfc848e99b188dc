#include "fuse/state/file_names.h"

#include <utility>

namespace shoal::fuse {

void FileNames::Inherit() {
  for (Record& record : ledger_.Inherit(RecordKind::kFileName)) {
    const auto [directory, file] = record.body<Saved>();
    NodeName name{directory, record.text<Saved>()};
    Erase(name);
    Add(std::move(name), InodeId(file), std::move(record));
  }
}

void FileNames::Set(NodeName name, InodeId file) {
  const InodeId before = FileAt(name);
  if (before == file) return;
  if (before) Erase(name);
  if (!file) return;
  Record record = ledger_.Put(RecordKind::kFileName, Saved{name.directory, file.value}, name.name);
  Add(std::move(name), file, std::move(record));
}

void FileNames::Add(NodeName name, InodeId file, Record record) {
  Entry*& first = first_[file];
  Entry& entry = *links_.emplace(std::move(name), Link{file, std::move(record), nullptr, first}).first;
  if (first) first->second.previous = &entry;
  first = &entry;
}

void FileNames::Erase(const NodeName& name) {
  const auto found = links_.find(name);
  if (found == links_.end()) return;
  const Link& link = found->second;
  if (link.next) link.next->second.previous = link.previous;
  if (link.previous) link.previous->second.next = link.next;
  else if (link.next) first_[link.file] = link.next;
  else first_.erase(link.file);
  links_.erase(found);
}

InodeId FileNames::FileAt(const NodeName& name) const {
  const auto found = links_.find(name);
  return found == links_.end() ? InodeId() : found->second.file;
}

std::optional<NodeName> FileNames::AnyOf(InodeId file) const {
  const auto found = first_.find(file);
  return found == first_.end() ? std::nullopt : std::optional(found->second->first);
}

void FileNames::Forget(InodeId file) {
  for (auto found = first_.find(file); found != first_.end(); found = first_.find(file)) Erase(found->second->first);
}

}  // namespace shoal::fuse
