// DropSender: carries out the recorded orders to drop replicas.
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

// Sends DROP_REPLICA for every DropRecord of a live server, when the record is durable and older than the drop delay (a
// tenth of it where there is little room), unless it is held for the cluster's backup (HeldDrops);
// removes the record when the server has confirmed. Records stay until then, so a restart goes on, and a server that is
// away gets its orders when it is back. One that is held gets those for replicas that were left out of their chunks at
// once, and is released when it has answered them all.
//
// All servers work at once, each on one batch. The namespace thread handles one batch in a turn, and never sees the
// orders that have to wait.
//
// A replica that was left out of its chunk serves no more clients, but DecideRetention says in each pass whether its
// file is deleted, kept or recalled. Namespace thread; owner: ChunkService.
class DropSender : ChunkContext {
 public:
  DropSender(const ChunkContext& context, MemberDrops& members, const BackupMarks& backups, BadReplicas& bad,
             Recaller& recaller);
  // There may be orders for this server: a record was written, or it registered.
  void Noted(ServerId server) { pending_[server].noted = true; }
  // Whether it may have some that it must carry out before it serves.
  Task<Result<bool>> HasOrders(ServerId server);
  // Called often: starts work on the servers that may have some. `replaying`: clients may still replay write grants,
  // so nothing is recalled.
  void Tick(bool replaying);

 private:
  struct PerServer {
    bool noted = false;
    bool running = false;
    SteadyTime ended{};  // the last pass
    Duration pause{0};   // after it
  };
  struct Order {
    Key key;
    pb::DropRecord record;
    bool chunk_exists = false;
    Retention retention = Retention::kDelete;
    bool current_part = false;  // its bytes are right, so it may go on serving
    bool urgent = false;        // the chunk is out of reach: even a failed disk is worth a try
    enum class Answer { kNone, kDeleted, kAbsent, kUsable, kUnusable } answer = Answer::kNone;
    ChunkId chunk() const { return ChunkId(record.chunk()); }
    InstanceId instance() const { return InstanceId(record.instance()); }
    bool done() const { return answer == Answer::kDeleted || answer == Answer::kAbsent; }
    bool keep_file() const { return retention != Retention::kDelete; }
  };
  using Orders = std::vector<Order>;
  // One pass over the orders of a server.
  struct Pass {
    Key next;  // empty: at the end
    std::shared_ptr<Connection> connection;
    bool held = false;        // it was, at the begin
    bool left = false;        // some failed, were not due, or keep the file
    int64_t kept = 0;         // that keep the file
    int64_t members = 0;      // former ones that it has found, and that are left
    int64_t skipped = 0;      // by the scans
    bool for_backup = false;  // the last scan has met orders that are held for the backup, or would be
    bool recalled = false;    // some recalls were begun
    bool unanswered = false;  // of some that were sent nothing is known
  };
  void MatchMembersToServers();
  Task<void> Work(ServerId server);
  bool IsOutdated(ServerId server, const Pass& pass) const;
  Duration PauseAfter(ServerId server, const Pass& pass) const;
  Task<Status> SendSome(ServerId server, Pass* pass);  // a batch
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
