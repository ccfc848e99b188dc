// Node::Term: connects the primary's Core, which serves requests, to the replication protocol for one term.
#pragma once

#include <map>
#include <string>

#include "metaserver/standby/node.h"
#include "metaserver/txn/primacy.h"

namespace shoal::meta::standby {

// Turns the primary's metadata write batches into log entries and submits them for replication. While two entries are
// uncommitted, further batches accumulate into the next entry. Owner: the node. On the loop.
class Node::Term final : public Primacy {
 public:
  explicit Term(Node& node);

  // Submits pending changes, and tells the listener which transactions are now applied and durable. Call it when the
  // protocol or the database has advanced.
  void Advance();
  // Tells the Core that this metaserver is no longer the primary.
  void End();
  bool is_over() const;
  // Returns the log position that `member` has reached while copying the database; it still needs the entries after it.
  // Zero if it has made no such request.
  Position NeededBy(Member member) const;

  void Start(Listener listener) override;
  void Write(TxnId last, leveldb::WriteBatch& group) override;
  void Sync() override;
  void Abandon() override { changes_.clear(); }
  void Stop() override { listener_ = {}; }

  Database& database() override { return *node_.disk_->database(); }
  MetadataScrubber& scrubber() override { return node_.disk_->scrubber(); }
  uint64_t term() const override { return term_; }
  const std::string& name() const override { return name_; }
  BootTime brief_caches_end() const override { return brief_caches_end_; }
  bool GiveWay(const std::string& why) override;
  void Fill(pb::StandbyStatusResponse* status) const override { node_.Fill(status); }
  Status AddLog(const pb::FollowingCopy& copy, pb::MetaBackupReadResponse* piece) const override;

 private:
  void SubmitIfRoom();

  Node& node_;
  const uint64_t term_;
  const std::string name_;
  const BootTime brief_caches_end_;
  Listener listener_;
  std::string changes_;                        // serialized changes that are not submitted to the log yet
  TxnId last_;                                 // the last transaction in changes_
  mutable std::map<Member, Position> copies_;  // the log position that each copying standby has reached
  bool ended_ = false;
};

}  // namespace shoal::meta::standby
