#include "metaserver/server/core.h"

#include <fmt/format.h>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "metaserver/backup/backup_ops.h"
#include "metaserver/backup/backups.h"
#include "metaserver/backup/find.h"
#include "metaserver/check/check_ops.h"
#include "metaserver/db/metadata_scrubber.h"
#include "metaserver/ops/ops.h"
#include "metaserver/sessions/client_keys.h"
#include "metaserver/sessions/client_ops.h"
#include "metaserver/sessions/hand_in.h"
#include "metaserver/sessions/mode.h"
#include "metaserver/standby/epoch.h"
#include "metaserver/standby/member_file.h"
#include "metaserver/survey/events_ops.h"
#include "metaserver/txn/primacy.h"

namespace shoal::meta {
namespace {

// Left out of the transaction numbers at each start; more than a power cut can take.
constexpr uint64_t kTransactionStep = 1 << 24;
// At the start of an epoch: more than others may have given of whom a member that was forced to go on has not heard.
constexpr uint64_t kEpochStep = 1ull << 34;

}  // namespace

Core::Core(EventLoop& loop, const MetaServerOptions& options, Metrics& metrics, RpcContext& rpc, Dispatcher& dispatcher)
    : context_{.loop = loop, .options = options, .metrics = metrics, .rpc = rpc, .dispatcher = dispatcher} {
  context_.now_ns = WallClock;
}

Core::~Core() { Stop(); }

Status Core::OpenDatabase() {
  const MetaServerOptions& options = context_.options;
  if (context_.primacy) {
    database_ = &context_.primacy->database();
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
  if (context_.rpc.cluster_uuid.empty()) context_.rpc.cluster_uuid = database_->cluster().uuid();
  writer_ = std::make_unique<DbWriter>(context_.loop, database_->db(), database_->log(), options.sync_interval);
  writer_->Raise(&database_->mark());
  return {};
}

// On the loop, where its sink may be at work already.
void Core::MakeCommit() {
  const pb::CommitRecord& last = database_->last();
  Primacy* primacy = context_.primacy;
  const bool new_epoch =
      primacy && last.term() != 0 && standby::EpochOf(primacy->term()) != standby::EpochOf(last.term());
  CommitSink& sink = primacy ? *primacy : static_cast<CommitSink&>(*writer_);
  commit_ = std::make_unique<Commit>(context_.loop, sink, TxnId(last.txn()), new_epoch ? kEpochStep : kTransactionStep);
  commit_->OnFailed([this](const Error& why) { journal_->Note({.kind = EventKind::kReadOnly, .text = why.message}); });
  commit_->OnLogged([this](TxnId txn) {
    context_.rpc.txn = txn.value;
    store_->Logged(txn);
  });
}

Status Core::Start(MakeChunks make_chunks, Primacy* primacy) {
  const MetaServerOptions& options = context_.options;
  context_.started = std::chrono::steady_clock::now();
  context_.primacy = primacy;
  TRY(OpenDatabase());
  context_.rpc.incarnation = database_->life().incarnation();
  context_.rpc.txn = database_->last().txn();
  const pb::LifeRecord& life = database_->life();
  context_.life = {life.restored_incarnation(), life.restored_ns(), life.id(),
                   life.restored_incarnation() == 0 || life.reconciled()};
  context_.created_ns = database_->cluster().created_ns();
  context_.hash_seed = database_->cluster().hash_seed();
  context_.hash_bits = options.dentry_hash_bits;
  const pb::CommitRecord& last = database_->last();
  context_.totals = {last.inodes(), last.file_bytes(), last.chunks()};

  journal_ = std::make_unique<Journal>(context_.loop, *options.files.files, options.data_dir,
                                       [this] { return context_.now_ns(); });
  journal_->Open();
  context_.journal = journal_.get();
  top_ = std::make_unique<Top>(context_);
  top_->Open();
  context_.top = top_.get();

  database_->log()->compactions().Guard(database_->db());
  Store::Options store{.cache_bytes = options.cache_bytes, .reader_threads = options.reader_threads};
  store_ = std::make_unique<Store>(context_.loop, database_->db(), store, context_.metrics);
  context_.loop.Sync([this] { MakeCommit(); });
  context_.store = store_.get();
  context_.commit = commit_.get();
  busy_ = std::make_unique<BusyTable>(context_.loop);
  context_.busy = busy_.get();
  ids_ = std::make_unique<IdAllocator>(context_);
  context_.ids = ids_.get();
  driver_ = std::make_unique<Driver>(context_);
  context_.driver = driver_.get();
  sessions_ = std::make_unique<Sessions>(context_);
  context_.sessions = sessions_.get();
  hand_in_ = std::make_unique<HandIn>(context_, TxnId(last.hand_in_above() ? last.hand_in_above() : last.txn()));
  context_.hand_in = hand_in_.get();
  leases_ = std::make_unique<Leases>(context_);
  context_.leases = leases_.get();
  locks_ = std::make_unique<LockOps>(context_.loop, *driver_, *sessions_, *leases_);
  context_.locks = locks_.get();
  clients_ = std::make_unique<ClientOps>(context_.loop, *driver_, *store_, *commit_, *sessions_, *leases_, *locks_);
  reaper_ = std::make_unique<Reaper>(context_);
  context_.reaper = reaper_.get();
  events_ = std::make_unique<EventsOps>(context_.loop, *driver_, *journal_);
  admin_pool_ = std::make_unique<ReaderPool>(1);
  mode_ = std::make_unique<Mode>(context_, *admin_pool_);
  context_.mode = mode_.get();
  client_keys_ = std::make_unique<ClientKeys>(context_);
  context_.client_keys = client_keys_.get();
  backup_ = std::make_unique<BackupOps>(context_, database_->db(), *database_->log(), *admin_pool_);
  check_ = std::make_unique<CheckOps>(context_, database_->db());
  backups_ = std::make_unique<Backups>(context_, database_->db(), *database_->log());
  context_.backups = backups_.get();
  if (!primacy) scrubber_ = std::make_unique<MetadataScrubber>(*database_, options, context_.metrics);
  context_.scrubber = primacy ? &primacy->scrubber() : scrubber_.get();
  chunks_ = make_chunks(context_);
  context_.chunks = chunks_.get();
  chunks_->UseDatabase(database_->db());
  TRY(RunOn(context_.loop, StartParts()));
  backups_->Start();
  if (primacy) return {};  // a member watches its database in every role
  database_->damage().Listen([this](const std::string& what) {
    context_.loop.Post([this, what] {
      journal_->Note({.kind = EventKind::kMetadataDamaged, .text = "the metadata is damaged: " + what});
    });
  });
  scrubber_->Start();
  return {};
}

Task<Status> Core::StartParts() {
  store_->SetLogged(commit_->logged());
  CO_TRY(co_await ids_->Start(database_->ids()));
  auto read_root = [this](View& view) -> Status {
    TRY_ASSIGN(const pb::InodeRecord* root, view.GetInode(kRootInode));
    if (!root) return Fail(ErrorCode::kCorrupt, "the metadata has no root directory; restore a backup");
    context_.default_copies = root->copies();
    return {};
  };
  CO_TRY(co_await driver_->Execute(read_root));
  RegisterNamespaceOps(context_);
  sessions_->Register();
  hand_in_->Register();
  leases_->Register();
  locks_->Register();
  clients_->Register();
  chunks_->Register();
  events_->Register();
  backup_->Register();
  check_->Register();
  mode_->Register();
  client_keys_->Register();
  CO_TRY(co_await mode_->Start());
  CO_TRY(co_await client_keys_->Start());
  locks_->Start();
  reaper_->Start();
  top_->Start();
  CO_TRY(co_await chunks_->Start());
  Status started = co_await sessions_->Start();
  // A metaserver that has just got its first standby goes on as after a restart.
  if (started) hand_in_->Start(context_.primacy && database_->last().term() != 0);
  if (started) NoteStart();
  co_return started;
}

void Core::NoteStart() {
  const Primacy* primacy = context_.primacy;
  const std::string what =
      primacy ? fmt::format("{} has taken over, in term {}", primacy->name(), standby::ShortTerm(primacy->term()))
              : "the metaserver has started";
  journal_->Note(
      {.kind = primacy ? EventKind::kTookOver : EventKind::kStarted,
       .text = fmt::format("{}: {} inodes, {} chunks", what, context_.totals.inodes, context_.totals.chunks)});
  if (context_.life.reconciled) return;
  journal_->Note(
      {.kind = EventKind::kRestored,
       .text = fmt::format(
           "the metadata was restored from a backup as incarnation {}: waiting for the chunkservers to report their chunks",
           context_.life.restored_incarnation)});
}

Task<void> Core::StopParts() {
  sessions_->Stop();
  hand_in_->Stop();
  leases_->Stop();
  check_->Stop();
  mode_->Stop();
  client_keys_->Stop();
  co_await locks_->Stop();
  co_await chunks_->Stop();
  co_await reaper_->Stop();
  events_->Stop();
  top_->Stop();
  co_await driver_->Stop();
  backup_->Stop();
}

void Core::Stop() {
  if (!commit_) return;
  if (backups_) backups_->Stop();
  if (scrubber_) scrubber_->Stop();
  if (own_database_) own_database_->damage().Listen({});
  context_.loop.Sync([this] {
    journal_->Note({.kind = EventKind::kStopped,
                    .text = context_.primacy ? context_.primacy->name() + " is no longer the primary"
                                             : "the metaserver is stopping"});
  });
  RunOn(context_.loop, StopParts());
  context_.loop.Sync([this] { commit_->Stop(); });
  store_->Stop();
  admin_pool_->Stop();
  journal_->Stop();
  // What the pool's threads and the commit's have posted to the loop runs before the parts go; the parts are taken
  // down there, where they live.
  context_.loop.Sync([this] {
    chunks_.reset();
    scrubber_.reset();
    backups_.reset();
    check_.reset();
    events_.reset();
    top_.reset();
    client_keys_.reset();
    mode_.reset();
    backup_.reset();
    reaper_.reset();
    clients_.reset();
    locks_.reset();
    leases_.reset();
    hand_in_.reset();
    sessions_.reset();
    driver_.reset();
    ids_.reset();
    busy_.reset();
    commit_.reset();
    writer_.reset();
    store_.reset();
  });
  own_database_.reset();
}

}  // namespace shoal::meta
