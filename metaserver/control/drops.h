// DropSender: sends chunkservers the stored orders to delete replicas.
#pragma once

#include <map>
#include <vector>

#include "common/base/semaphore.h"
#include "metaserver/chunks/context.h"
#include "metaserver/chunks/retention.h"
#include "metaserver/db/options.h"
#include "metaserver/txn/driver.h"
#include "metaserver/txn/file_system.h"
#include "metaserver/txn/turnstile.h"

namespace shoal::meta {

class BadReplicas;
class Recaller;
struct BackupMarks;

// Sends a DROP_REPLICA request for each stored deletion order (DropRecord), and removes the record when the chunkserver
// confirms the deletion. So orders survive a restart, and an absent server gets its orders when it returns. A deletion
// is sent once its record is durable and older than options.drop_delay, or a tenth of that if the server is nearly
// full. It waits longer if the cluster's metadata backup may need the chunk (HeldDrops).
//
// A replica that was excluded from its chunk serves no more clients. In each pass over a server's orders,
// DecideRetention says whether its file is deleted, kept, or used again by the chunk. A returning server gets the
// orders for such replicas without delay, and may not serve until it has answered them all (ServerEntry::held).
//
// Servers are handled concurrently, one batch of orders each. The namespace thread handles one batch per loop
// iteration; orders that must wait are mostly filtered out before they reach it. Namespace thread; owner: ChunkService.
class DropSender : ChunkContext {
 public:
  DropSender(const ChunkContext& context, MemberDrops& members, const BackupMarks& backups, BadReplicas& bad,
             Recaller& recaller);
  // Notes that `server` may have deletion orders to carry out, as when one was just stored or the server has
  // registered.
  void Noted(ServerId server) { pending_[server].noted = true; }
  // Returns whether `server` may have outdated replicas that it must be told to delete before it serves again.
  Task<Result<bool>> HasOrders(ServerId server);
  // Starts sending to the servers that may have deletion orders. Call it often. If `replaying`, clients may still
  // repeat write grants that the metaserver has lost, so no excluded replica is taken back into its chunk.
  void Tick(bool replaying);

 private:
  struct PerServer {
    bool noted = false;
    bool running = false;
    SteadyTime ended{};  // when the last pass over the server's orders ended
    Duration pause{0};   // how long to wait after that pass
  };
  struct Order {
    Key key;
    pb::DropRecord record;
    bool chunk_exists = false;
    Retention retention = Retention::kDelete;
    bool current_part = false;  // an up-to-date part of an erasure-coded chunk, which may go on serving
    bool urgent = false;        // the chunk is unreadable, so try to reuse this replica even if its disk has failed
    enum class Answer { kNone, kDeleted, kAbsent, kUsable, kUnusable } answer = Answer::kNone;
    ChunkId chunk() const { return ChunkId(record.chunk()); }
    InstanceId instance() const { return InstanceId(record.instance()); }
    bool done() const { return answer == Answer::kDeleted || answer == Answer::kAbsent; }
    bool keep_file() const { return retention != Retention::kDelete; }
  };
  using Orders = std::vector<Order>;
  // The state of one pass over a server's deletion orders.
  struct Pass {
    Key next;  // the key at which the scan continues; empty at the end
    std::shared_ptr<Connection> connection;
    bool held = false;        // when the pass began, the server was barred from serving (ServerEntry::held)
    bool left = false;        // some orders remain: they failed, were not due, or keep the replica's file
    int64_t kept = 0;         // number of orders that keep the replica's file
    int64_t members = 0;      // number of remaining orders for replicas that were excluded from their chunks
    int64_t skipped = 0;      // number of orders that the scans skipped
    bool for_backup = false;  // the last scan met recent orders for chunks that a metadata backup may need
    bool recalled = false;    // the pass has begun to take some replicas back into their chunks
    bool unanswered = false;  // some orders were sent, but their outcome is unknown
  };
  void MatchMembersToServers();
  Task<void> Work(ServerId server);
  bool IsOutdated(ServerId server, const Pass& pass) const;
  Duration PauseAfter(ServerId server, const Pass& pass) const;
  Task<Status> SendSome(ServerId server, Pass* pass);  // sends one batch of orders
  int64_t ReleasedUpTo(ServerId server) const;
  Task<Result<Store::ScanResult>> ScanOrders(ServerId server, Pass* pass, int64_t due_ns);
  Task<Status> KeepDue(ServerId server, Orders* orders, Pass* pass, int64_t due_ns);
  Status Judge(View& view, ServerId server, Orders* orders) const;
  Task<void> Send(ServerId server, Orders* orders, Pass* pass);
  Task<void> SendOne(ServerId server, Order* order, Pass* pass, bool batched);
  Task<Status> RecordAnswers(const Orders* orders);
  Task<void> Recall(ServerId server, const Orders* orders, Pass* pass);

  MemberDrops& members_;
  const BackupMarks& backups_;
  BadReplicas& bad_;
  Recaller& recaller_;

  std::map<ServerId, PerServer> pending_;
  bool replaying_ = true;
  Semaphore scans_, scans_of_held_;
  Turnstile batches_{background_, 1};
};

}  // namespace shoal::meta
