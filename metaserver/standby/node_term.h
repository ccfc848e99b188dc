// Node::Term: between a primary's Core and the protocol.
#pragma once

#include <map>
#include <string>

#include "metaserver/standby/node.h"
#include "metaserver/txn/primacy.h"

namespace shoal::meta::standby {

// Makes groups of the Core's batches. While enough of them are on their way, what comes is gathered into the next one.
// Owner: the node. On the loop.
class Node::Term final : public Primacy {
 public:
  explicit Term(Node& node);

  // The protocol or the database has gone on.
  void Advance();
  // The term is over for this member.
  void End();
  bool is_over() const;
  // How far the member has followed the log while it copied the database; zero: it has not.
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
  std::string changes_;                        // not submitted yet
  TxnId last_;                                 // of those
  mutable std::map<Member, Position> copies_;  // for NeededBy
  bool ended_ = false;
};

}  // namespace shoal::meta::standby
