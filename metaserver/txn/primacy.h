// Primacy: what the Core of a primary has of the member that it runs on.
#pragma once

#include <cstdint>
#include <string>

#include "common/base/clock.h"
#include "metaserver/db/commit_sink.h"

namespace shoal::pb {
class FollowingCopy;
class MetaBackupReadResponse;
class StandbyStatusResponse;
}  // namespace shoal::pb

namespace shoal::meta {

class Database;
class MetadataScrubber;

// One term of a primary (docs/internals/standby.md). As a sink it copies each group to the standbys before LevelDB has
// it; when the term is over it fails with kCancelled. Owner: the member's node; outlives the Core. On the loop.
class Primacy : public CommitSink {
 public:
  // It has everything that any primary has acknowledged.
  virtual Database& database() = 0;
  virtual MetadataScrubber& scrubber() = 0;
  virtual uint64_t term() const = 0;
  virtual const std::string& name() const = 0;
  // From then on no client trusts a cache by the word of an earlier primary, if it does so for kBriefTrust.
  virtual BootTime brief_caches_end() const = 0;
  // Hands over to a standby in sync that has enough free space, or stops serving for one that will be in sync in
  // a moment. False: there is none.
  virtual bool GiveWay(const std::string& why) = 0;
  virtual void Fill(pb::StandbyStatusResponse* status) const = 0;
  // For a member that copies the database: adds the log from where it is up to `piece->at()`, which the database has.
  // If that is too much, it adds a part, moves `at` back, and sets `behind`. kNotFound: the log has it no longer.
  virtual Status AddLog(const pb::FollowingCopy& copy, pb::MetaBackupReadResponse* piece) const = 0;
};

}  // namespace shoal::meta
