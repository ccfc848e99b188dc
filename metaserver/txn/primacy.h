// Primacy: the primary metaserver's interface to the layer that replicates its metadata to the standbys.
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

// Represents one term (an unbroken period as primary) of this metaserver; see docs/internals/standby.md. As a
// CommitSink, it copies each group of transactions to the standbys before writing it to LevelDB, and fails with
// kCancelled once the term is over. Owned by the replication node; outlives the Core. Use on the event loop's thread.
class Primacy : public CommitSink {
 public:
  // Returns the local database, which has every change that this or an earlier primary has acknowledged.
  virtual Database& database() = 0;
  virtual MetadataScrubber& scrubber() = 0;
  virtual uint64_t term() const = 0;
  virtual const std::string& name() const = 0;
  // Returns the time by which cache leases from earlier primaries have expired, for clients that use the short lease
  // time kBriefTrust.
  virtual BootTime brief_caches_end() const = 0;
  // Gives up the primary role. Hands it to an up-to-date standby that has enough free space or, if a standby is still
  // catching up, stops serving until that standby can take over. Returns false if it can do neither now.
  virtual bool GiveWay(const std::string& why) = 0;
  virtual void Fill(pb::StandbyStatusResponse* status) const = 0;
  // Serves a standby that is copying the database: adds to the reply `piece` the log entries between the standby's log
  // position (`copy.at`) and the database's (`piece->at`). If they don't all fit, adds only the first entries, lowers
  // `piece->at` to match, and sets `piece->behind`. Fails with kNotFound if the log no longer reaches back that far.
  virtual Status AddLog(const pb::FollowingCopy& copy, pb::MetaBackupReadResponse* piece) const = 0;
};

}  // namespace shoal::meta
