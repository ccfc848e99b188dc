#include "metaserver/standby/node_term.h"

#include <leveldb/write_batch.h>

#include "common/proto/admin.pb.h"
#include "metaserver/standby/changes.h"

namespace shoal::meta::standby {
namespace {

constexpr size_t kGroupsUnderWay = 2;

}  // namespace

Node::Term::Term(Node& node)
    : node_(node),
      term_(node.protocol_->term()),
      name_(node.NameOf(node.self_)),
      brief_caches_end_(node.protocol_->no_changes_before()) {}

bool Node::Term::is_over() const { return ended_ || !node_.protocol_->serves() || node_.protocol_->term() != term_; }

void Node::Term::Start(Listener listener) {
  listener_ = std::move(listener);
  if (ended_) End();
}

void Node::Term::End() {
  ended_ = true;
  if (listener_.failed) listener_.failed({ErrorCode::kCancelled, "this metaserver is no longer the primary"});
}

void Node::Term::Write(TxnId last, leveldb::WriteBatch& group) {
  AppendChanges(group, &changes_);
  group.Clear();
  last_ = last;
  SubmitIfRoom();
}

void Node::Term::SubmitIfRoom() {
  Protocol& protocol = *node_.protocol_;
  if (changes_.empty() || is_over() || protocol.log().CountBehind(protocol.committed()) >= kGroupsUnderWay) return;
  protocol.Submit(last_.value, std::make_shared<const std::string>(std::exchange(changes_, {})), BootNow());
  node_.Settle();
}

void Node::Term::Sync() {
  if (is_over()) return;
  node_.protocol_->WantDurable(node_.protocol_->committed(), BootNow());
  if (!std::exchange(node_.settles_soon_, true)) node_.tasks_.Spawn(node_.SettleSoon());
}

void Node::Term::Advance() {
  if (!listener_.logged || is_over()) return;
  const uint64_t applied = node_.disk_->applied_txn();
  SubmitIfRoom();
  listener_.logged(TxnId(applied));
  if (const Position durable = node_.protocol_->durable(); durable.term == term_)
    listener_.durable(TxnId(std::min(applied, durable.txn)));
}

Status Node::Term::AddLog(const pb::FollowingCopy& copy, pb::MetaBackupReadResponse* piece) const {
  if (is_over()) return Fail(ErrorCode::kCancelled, "this metaserver is no longer the primary");
  TRY(ReadLog(node_.protocol_->log(), copy.at(), piece));
  // Record the request's log position, not the response's, as the point from which the log must be kept. The standby
  // may miss the response and repeat the request.
  const pb::LogCursor& needed = copy.at().term() ? copy.at() : piece->at();
  if (node_.protocol_->peers().contains(copy.member())) copies_[copy.member()] = {needed.term(), needed.txn()};
  return {};
}

Position Node::Term::NeededBy(Member member) const {
  const auto copy = copies_.find(member);
  return copy == copies_.end() ? Position() : copy->second;
}

bool Node::Term::GiveWay(const std::string& why) { return is_over() || node_.GiveWay(why); }

}  // namespace shoal::meta::standby
