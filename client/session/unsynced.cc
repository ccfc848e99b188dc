#include "client/session/unsynced.h"

#include <algorithm>

namespace shoal::client {
namespace {

constexpr size_t kOverhead = 96;  // rough memory cost of an entry in bytes, besides its request and response

size_t Cost(const pb::HandedIn& entry) { return kOverhead + entry.request().size() + entry.response().size(); }

template <typename Request>
InodeId NamedInode(const pb::HandedIn& done) {
  Request request;
  return InodeId(request.ParseFromString(done.request()) ? request.inode() : 0);
}

// Returns the inode whose data or attributes the completed request `done` changed. Returns a null id if the request
// changed only directory entries or an access time.
InodeId ChangedInode(const pb::HandedIn& done) {
  switch (done.method()) {
    case pb::GRANT_WRITE: return NamedInode<pb::GrantWriteRequest>(done);
    case pb::COMMIT_WRITE: return NamedInode<pb::CommitWriteRequest>(done);
    case pb::OPEN: return NamedInode<pb::OpenRequest>(done);
    case pb::SET_XATTR: return NamedInode<pb::SetXattrRequest>(done);
    case pb::REMOVE_XATTR: return NamedInode<pb::RemoveXattrRequest>(done);
    case pb::SET_ATTR: return NamedInode<pb::SetAttrRequest>(done);
    case pb::CREATE: {
      pb::OpenResponse response;
      return InodeId(response.ParseFromString(done.response()) ? response.attr().inode() : 0);
    }
    default: return {};
  }
}

}  // namespace

void Unsynced::Keep(TxnId txn, pb::Method method, const google::protobuf::MessageLite& request,
                    std::string_view response) {
  if (txn <= durable_) return;
  pb::HandedIn entry;
  entry.set_txn(txn.value);
  entry.set_method(method);
  CHECK(request.SerializeToString(entry.mutable_request()));
  entry.set_response(response.data(), response.size());
  JournalEntry record;
  if (journal_)
    record = journal_->Add(KeptRecord{txn.value, entry.method(), entry.request().size()}, entry.request(), response);
  Insert(std::move(entry), std::move(record));
}

void Unsynced::UseJournal(Journal* journal) {
  journal_ = journal;
  if (journal->HasSession()) durable_ = TxnId(journal->head().durable_txn);
}

void Unsynced::Inherit(JournalEntry record) {
  const KeptRecord& kept = record.As<KeptRecord>();
  const std::string_view both = record.Tail<KeptRecord>();
  pb::HandedIn done;
  done.set_txn(kept.txn);
  done.set_method(static_cast<uint32_t>(kept.method));
  done.set_request(std::string(both.substr(0, kept.request_size)));
  done.set_response(std::string(both.substr(kept.request_size)));
  Insert(std::move(done), std::move(record));
}

void Unsynced::Insert(pb::HandedIn done, JournalEntry record) {
  bytes_ += Cost(done);
  // Keep the entries sorted by transaction. Answers arrive in that order except after a retry, so search from the end.
  auto place = entries_.end();
  while (place != entries_.begin() && std::prev(place)->txn() > done.txn()) --place;
  entries_.insert(place, {std::move(done), std::move(record)});
}

void Unsynced::Covered(TxnId durable) {
  durable_ = std::max(durable_, durable);
  if (journal_) StoreWord(journal_->head().durable_txn, durable_.value);
  for (; !entries_.empty() && entries_.front().txn() <= durable_.value; entries_.pop_front()) {
    bytes_ -= Cost(entries_.front().done);
  }
}

void Unsynced::Clear() {
  entries_.clear();
  bytes_ = 0;
}

bool Unsynced::Fill(uint64_t* above, uint64_t below, size_t max_bytes, pb::HandInRequest* request) const {
  auto next = std::upper_bound(entries_.begin(), entries_.end(), *above,
                               [](uint64_t txn, const Entry& entry) { return txn < entry.txn(); });
  size_t bytes = 0;
  for (; next != entries_.end() && next->txn() < below; ++next) {
    if (bytes >= max_bytes && next->txn() != *above) return true;
    *request->add_done() = next->done;
    bytes += Cost(next->done);
    *above = next->txn();
  }
  return false;
}

std::set<InodeId> Unsynced::ChangedAbove(uint64_t txn) const {
  std::set<InodeId> inodes;
  for (const Entry& entry : entries_) {
    if (entry.txn() > txn) inodes.insert(ChangedInode(entry.done));
  }
  inodes.erase(InodeId());
  return inodes;
}

void Unsynced::Renumber(uint64_t above, uint64_t below, TxnId txn) {
  for (Entry& entry : entries_) {
    if (entry.txn() <= above || entry.txn() >= below) continue;
    entry.done.set_txn(std::max(entry.txn(), txn.value));
    if (entry.record) StoreWord(entry.record.As<KeptRecord>().txn, entry.txn());
  }
  std::ranges::stable_sort(entries_, {}, &Entry::txn);
}

}  // namespace shoal::client
