// FeedService: owns the components that record, serve and expire change feeds (docs/internals/feed.md).
#pragma once

#include "metaserver/feed/expiry.h"
#include "metaserver/feed/reader.h"
#include "metaserver/feed/writers.h"
#include "metaserver/txn/context.h"

namespace shoal::meta {

// Runs the change feeds: has operations record their changes while any directory has a feed, answers READ_FEED, and
// does background work such as expiry. Owner: Core; namespace thread.
class FeedService final : public Component, CoreContext {
 public:
  FeedService(const CoreContext& context, const Namespace& ns, const HandIn& hand_in);

  void Register() override;
  Task<Status> Start() override;
  void Interrupt() override { background_.Interrupt(); }
  Task<void> Stop() override { return background_.Stop(); }

 private:
  void Tick();

  const Namespace& ns_;
  const HandIn& hand_in_;
  Background background_;
  FeedWriters writers_;
  FeedExpiry expiry_;
  FeedReader reader_;
  Gauge& records_gauge_;
  Gauge& bytes_gauge_;
};

}  // namespace shoal::meta
