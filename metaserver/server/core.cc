#include "metaserver/server/core.h"

#include <fmt/format.h>

#include <random>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "metaserver/backup/find.h"
#include "metaserver/db/advice.h"
#include "metaserver/standby/epoch.h"
#include "metaserver/standby/member_file.h"

namespace shoal::meta {
namespace {

// Each start skips at least this many transaction numbers, more than a power cut can lose, so that none is used twice.
constexpr uint64_t kTransactionStep = 1 << 24;
// The numbers skipped when a new epoch begins, as after `standby force`. The forced metaserver may not know how far the
// others had got, so the gap is much larger.
constexpr uint64_t kEpochStep = 1ull << 34;

// Returns a random number of transaction numbers to skip at a start. With a fixed step, an old copy of the metadata
// would issue the same numbers that chunkservers know from the real one, and would go undetected. With standbys, the
// metaservers detect an old copy by comparing with each other.
uint64_t StepWithoutStandbys() { return kTransactionStep + std::random_device()() % kTransactionStep; }

}  // namespace

Core::Core(EventLoop& loop, const MetaServerOptions& options, Metrics& metrics, RpcContext& rpc, Dispatcher& dispatcher)
    : env_{loop, options, metrics, rpc}, dispatcher_(dispatcher) {}

Core::~Core() { Stop(); }

Status Core::OpenDatabase() {
  const MetaServerOptions& options = env_.options;
  if (primacy_) {
    database_ = &primacy_->database();
    return database_->ReadHead();
  }
  Result<std::unique_ptr<Database>> opened = Database::Open(options);
  if (!opened) {
    Files& files = *options.files.files;
    return Fail(opened.error().code, NameBackup(opened.error().message, files, options.backup_dir));
  }
  own_database_ = std::move(*opened);
  database_ = own_database_.get();
  if (database_->format().has_standbys) {
    return Fail(ErrorCode::kNotPermitted,
                fmt::format("{} has the metadata of one of several metaservers, which may have gone on, but {} is "
                            "missing: {}",
                            options.data_dir, standby::MemberDirectory(options.data_dir),
                            standby::HowToJoinAgain(options.data_dir)));
  }
  database_->log()->ReportTo(env_.metrics);
  if (env_.rpc.cluster_uuid.empty()) env_.rpc.cluster_uuid = database_->cluster().uuid();
  writer_ = std::make_unique<DbWriter>(env_.loop, database_->db(), database_->log(), options.sync_interval);
  writer_->Raise(&database_->mark());
  return {};
}

// Creates the Commit. Must run on the event loop, because its sink may already be active there.
void Core::MakeCommit() {
  const pb::CommitRecord& last = database_->last();
  const bool new_epoch =
      primacy_ && last.term() != 0 && standby::EpochOf(primacy_->term()) != standby::EpochOf(last.term());
  CommitSink& sink = primacy_ ? *primacy_ : static_cast<CommitSink&>(*writer_);
  const uint64_t step = !primacy_ ? StepWithoutStandbys() : new_epoch ? kEpochStep : kTransactionStep;
  commit_ = std::make_unique<Commit>(env_.loop, sink, TxnId(last.txn()), step);
  commit_->OnFailed([this](const Error& why) { journal_->Note({.kind = EventKind::kReadOnly, .text = why.message}); });
  commit_->OnLogged([this](TxnId txn) {
    env_.rpc.txn = txn.value;
    store_->Logged(txn);
  });
}

Status Core::Start(const MakeChunks& make_chunks, Primacy* primacy) {
  const MetaServerOptions& options = env_.options;
  primacy_ = primacy;
  TRY(OpenDatabase());
  env_.rpc.incarnation = database_->life().incarnation();
  env_.rpc.txn = database_->last().txn();

  journal_ = std::make_unique<Journal>(env_.loop, *options.files.files, options.data_dir, WallClock);
  journal_->Open();

  database_->log()->compactions().Guard(database_->db());
  const Store::Options store{.cache_bytes = options.cache_bytes, .reader_threads = options.reader_threads};
  store_ = std::make_unique<Store>(env_.loop, database_->db(), store, env_.metrics);
  env_.loop.Sync([this] { MakeCommit(); });
  admin_pool_ = std::make_unique<WorkQueue>("admin");
  parts_ = std::make_unique<Parts>(
      Foundation{env_, dispatcher_, primacy, *database_, *journal_, *store_, *commit_, *admin_pool_}, make_chunks);
  if (Status started = RunOn(env_.loop, StartParts()); !started) {
    const std::string damage = database_->damage().found();
    // With standbys, damaged metadata is copied again from another metaserver.
    if (primacy || damage.empty()) return started;
    const std::string advice = fmt::format("the metadata in {} is damaged ({}); {}", options.data_dir, damage,
                                           HowToRepair(options.data_dir + "/db"));
    return Fail(ErrorCode::kCorrupt, NameBackup(advice, *options.files.files, options.backup_dir));
  }
  parts_->backups.Start();
  // With standbys, the database is checked for damage elsewhere, whether this metaserver is primary or not.
  if (primacy) return {};
  database_->damage().Listen([this](const std::string& what) {
    env_.loop.Post([this, what] {
      journal_->Note({.kind = EventKind::kMetadataDamaged, .text = "the metadata is damaged: " + what});
    });
  });
  parts_->scrubber.Start();
  return {};
}

Task<Status> Core::StartParts() {
  store_->SetLogged(commit_->logged());
  parts_->list.Register();
  CO_TRY(co_await parts_->list.Start());
  NoteStart();
  co_return Status();
}

void Core::NoteStart() {
  const Primacy* primacy = primacy_;
  const std::string what =
      primacy ? fmt::format("{} has taken over, in term {}", primacy->name(), standby::ShortTerm(primacy->term()))
              : "the metaserver has started";
  journal_->Note({.kind = primacy ? EventKind::kTookOver : EventKind::kStarted,
                  .text = fmt::format("{}: {} inodes, {} chunks", what, parts_->file_system.totals.inodes,
                                      parts_->file_system.totals.chunks)});
  if (parts_->file_system.life.reconciled) return;
  journal_->Note(
      {.kind = EventKind::kRestored,
       .text = fmt::format(
           "the metadata was restored from a backup as incarnation {}: waiting for the chunkservers to report their chunks",
           parts_->file_system.life.restored_incarnation)});
}

void Core::Stop() {
  if (!parts_) return;
  parts_->backups.Stop();
  if (!primacy_) parts_->scrubber.Stop();
  if (own_database_) own_database_->damage().Listen({});
  env_.loop.Sync([this] {
    journal_->Note({.kind = EventKind::kStopped,
                    .text = primacy_ ? primacy_->name() + " is no longer the primary" : "the metaserver is stopping"});
  });
  RunOn(env_.loop, parts_->list.Stop());
  env_.loop.Sync([this] { commit_->Stop(); });
  store_->Stop();
  admin_pool_->Finish();
  journal_->Stop();
  // Destroy the components on the event loop, which owns them. That also lets the callbacks that the pool and writer
  // threads have posted run first.
  env_.loop.Sync([this] {
    parts_.reset();
    commit_.reset();
    writer_.reset();
  });
  // Free the cache off the event loop. A large one takes seconds, in which the loop could not answer the other
  // metaservers.
  store_.reset();
  own_database_.reset();
}

}  // namespace shoal::meta
