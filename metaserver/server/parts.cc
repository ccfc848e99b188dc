#include "metaserver/server/parts.h"

#include "metaserver/areas/service.h"
#include "metaserver/backup/backup_ops.h"
#include "metaserver/check/check_ops.h"
#include "metaserver/feed/service.h"
#include "metaserver/sessions/admission.h"
#include "metaserver/sessions/client_ops.h"
#include "metaserver/sessions/lock_ops.h"
#include "metaserver/sessions/session_ops.h"
#include "metaserver/survey/events_ops.h"

namespace shoal::meta {
namespace {

FileSystem FileSystemOf(const Database& database, const MetaServerOptions& options) {
  const pb::LifeRecord& life = database.life();
  const pb::CommitRecord& last = database.last();
  return {.totals = {last.inodes(), last.file_bytes(), last.chunks()},
          .life = {life.restored_incarnation(),
                   life.restored_ns(),
                   life.id(),
                   life.restored_incarnation() == 0 || life.reconciled(),
                   {life.gaps().begin(), life.gaps().end()},
                   ExpiryClock(life, {}),
                   life.parents_known(),
                   life.restored_backup_ns()},
          .hand_in_above = TxnId(last.hand_in_above() ? last.hand_in_above() : last.txn()),
          .created_ns = database.cluster().created_ns(),
          .hash_seed = database.cluster().hash_seed(),
          .hash_bits = options.dentry_hash_bits,
          .started = std::chrono::steady_clock::now(),
          .member_drops = MemberDrops::Of(last)};
}

// Loads the root directory, the storage policies and the area table at startup, before any operation changes them.
class RootReader final : public Component, CoreContext {
 public:
  explicit RootReader(const CoreContext& context) : CoreContext(context) {}
  Task<Status> Start() override {
    auto read = [this](View& view) -> Status {
      TRY_ASSIGN(const pb::InodeRecord* root, view.GetInode(kRootInode));
      if (!root) return Fail(ErrorCode::kCorrupt, "the metadata has no root directory; restore a backup");
      file_system_.default_copies = root->copies();
      file_system_.policies.Follow(InodeKey(kRootInode), root);
      return {};
    };
    CO_TRY(co_await driver_.Execute(read));
    CO_TRY(co_await file_system_.policies.Load(store_));
    co_return co_await file_system_.areas.Load(store_);
  }
};

}  // namespace

Parts::Parts(const Foundation& foundation, const MakeChunks& make_chunks)
    : Foundation(foundation),
      file_system(FileSystemOf(database, env.options)),
      tasks(env.loop),
      busy(env.loop),
      applier(store, commit, file_system, primacy),
      ids(list.Add<IdAllocator>(env, commit, applier, tasks, database.ids())),
      driver(list.Add<Driver>(env, dispatcher, View::Sources{store, commit, ids, busy, session_table, file_system},
                              applier, tasks)),
      context{env, primacy, file_system, driver, store, commit, applier, busy, journal},
      root_reader(list.Add<RootReader>(context)),
      top(list.Add<Top>(context, session_table)),
      events_ops(list.Add<EventsOps>(context)),
      sessions(list.Add<Sessions>(context, session_table)),
      hand_in(list.Add<HandIn>(context, sessions)),
      leases(list.Add<Leases>(context, sessions, hand_in)),
      mode(list.Add<Mode>(env, primacy, driver, commit, journal, sessions, admin_pool)),
      client_keys(list.Add<ClientKeys>(context, sessions)),
      admission(list.Add<Admission>(context, sessions, hand_in, leases, mode, client_keys)),
      locks(list.Add<LockOps>(context, sessions, leases)),
      client_ops(list.Add<ClientOps>(context, sessions, leases, locks)),
      backups(list.Add<Backups>(env, journal, database)),
      backup_ops(list.Add<BackupOps>(context, database.db(), *database.log(), admin_pool, backups)),
      check_ops(list.Add<CheckOps>(context, database.db())),
      scrubber(primacy ? primacy->scrubber() : list.Add<MetadataScrubber>(database, env.options, env.metrics)),
      chunks(list.Adopt(make_chunks(*this))),
      reaper(list.Add<Reaper>(context, chunks)),
      names(list.Add<Namespace>(driver, store, commit, sessions, leases, mode, chunks)),
      areas(list.Add<AreaService>(env, names, file_system, journal, hand_in, client_keys, database.db())),
      feeds(list.Add<FeedService>(context, names, hand_in)),
      // The last argument says whether this metaserver has just taken over as the primary. If the last commit has no
      // term, standbys have only just been enabled, which counts as an ordinary restart instead.
      session_ops(list.Add<SessionOps>(context, ids, sessions, hand_in, leases, locks, mode, chunks,
                                       primacy && database.last().term() != 0)) {
  leases.UseChunks(chunks);
}

}  // namespace shoal::meta
