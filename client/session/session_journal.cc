// Saves a Session's state in the mount's journal (shared memory), and restores it in the process that takes the mount
// over after a crash or an upgrade.
#include "client/session/session.h"
#include "common/base/log.h"
#include "common/base/printable.h"

namespace shoal::client {
namespace {

template <typename Request>
RequestSender::InheritedCall ParseCall(pb::Method method, std::string_view bytes) {
  auto request = std::make_shared<Request>();
  if (!request->ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return {};
  std::string what = pb::Method_Name(method);
  if constexpr (requires { request->name(); }) what += " of '" + Printable(request->name()) + "'";
  if constexpr (requires { request->new_name(); }) what += " to '" + Printable(request->new_name()) + "'";
  what += fmt::format(" (inode {})", request->inode());
  return {method, request, request->mutable_caller(), {}, std::move(what)};
}

RequestSender::InheritedCall ParseEarly(const JournalEntry& entry) {
  const auto method = static_cast<pb::Method>(entry.As<EarlyRecord>().method);
  const std::string_view bytes = entry.Tail<EarlyRecord>();
  switch (method) {
    case pb::CREATE: return ParseCall<pb::CreateRequest>(method, bytes);
    case pb::MKDIR: return ParseCall<pb::MkdirRequest>(method, bytes);
    case pb::SYMLINK: return ParseCall<pb::SymlinkRequest>(method, bytes);
    case pb::LINK: return ParseCall<pb::LinkRequest>(method, bytes);
    case pb::UNLINK:
    case pb::RMDIR: return ParseCall<pb::UnlinkRequest>(method, bytes);
    case pb::RENAME: return ParseCall<pb::RenameRequest>(method, bytes);
    case pb::SET_ATTR: return ParseCall<pb::SetAttrRequest>(method, bytes);
    case pb::COMMIT_WRITE: return ParseCall<pb::CommitWriteRequest>(method, bytes);
    case pb::SET_XATTR: return ParseCall<pb::SetXattrRequest>(method, bytes);
    case pb::REMOVE_XATTR: return ParseCall<pb::RemoveXattrRequest>(method, bytes);
    default: return {};
  }
}

}  // namespace

// Saves the session's identity in the journal. Call it only after the listener has been told of any lost leases and
// locks, because a process that takes over assumes that all state in the journal belongs to this session.
void Session::Record(const pb::OpenSessionResponse& response) {
  if (!options_.journal) return;
  const SessionRecord record{.session = id(),
                             .slots = requests_.slots(),
                             .incarnation = response.incarnation(),
                             .created_ns = static_cast<uint64_t>(response.created_ns()),
                             .brief_trust = link_.liveness().brief_trust(),
                             .client_uuid_size = link_.client_uuid().size()};
  record_ = options_.journal->Add(record, link_.client_uuid(), identity_.uuid());
}

void Session::Inherit(JournalEntry entry) {
  const SessionRecord& record = entry.As<SessionRecord>();
  const std::string_view uuids = entry.Tail<SessionRecord>();
  const JournalHead& head = options_.journal->head();
  const auto incarnation = static_cast<uint32_t>(record.incarnation);
  identity_.Inherit(std::string(uuids.substr(record.client_uuid_size)), static_cast<int64_t>(record.created_ns),
                    incarnation);
  context_.BelongTo(identity_.uuid());
  context_.incarnation = incarnation;
  numbers_.UseIncarnation(incarnation);
  link_.Inherit(record.session, std::string(uuids.substr(0, record.client_uuid_size)));
  link_.liveness().Opened({}, {}, {}, record.brief_trust != 0);
  requests_.BeginGeneration(static_cast<uint32_t>(head.generation), static_cast<uint32_t>(record.slots));
  record_ = std::move(entry);
}

Status Session::InheritEarly(JournalEntry entry) {
  RequestSender::InheritedCall call = ParseEarly(entry);
  if (!call.request) {
    // Keep the journal intact: once it is detached, destroying a JournalEntry no longer erases its record.
    options_.journal->Detach();
    return Fail(ErrorCode::kNotSupported, "the mount's journal has an unknown request: mount again");
  }
  requests_.Inherit(std::move(call), std::move(entry));
  return {};
}

// ---- asynchronous requests of the mount's previous process ----

void RequestSender::BeginGeneration(uint32_t generation, uint32_t slots) {
  generation_ = generation;
  early_.SkipTo(FirstNumberOf(generation));
  slots_.SkipTo(FirstNumberOf(generation));
  slots_.Reset(slots);
}

// Queues an inherited request. Within the same session it keeps its slot and sequence number, from which the metaserver
// can tell whether it was already executed.
void RequestSender::Inherit(InheritedCall call, JournalEntry entry) {
  pb::Caller& caller = *call.caller;
  if (caller.session() == link_.session()) call.slot = slots_.TakeInherited(caller.slot(), caller.sequence());
  else caller.set_late(true);
  caller.set_open_reported(true);
  early_.GotSlot(caller.early(), call.slot.epoch);
  early_.Record(caller.early(), std::move(entry));
  inherited_.insert_or_assign(caller.early(), std::move(call));
}

Task<size_t> RequestSender::RepeatInherited() {
  size_t failed = 0;
  TaskGroup calls(loop_);
  for (auto& [number, call] : inherited_) calls.Spawn(Repeat(std::move(call), &failed));
  inherited_.clear();
  co_await calls.Join();
  co_return failed;
}

Task<void> RequestSender::Repeat(InheritedCall call, size_t* failed) {
  const Result<Reply> reply = co_await Attempts(call.method, *call.request, call.caller, CallKind::kEarly, &call.slot,
                                                MetaLink::kTryTime, 0, lock_losses_);
  if (!reply && !link_.closed()) {
    ++*failed;
    StoreWord(options_.journal->head().lost_names, 1);
    StoreWord(options_.journal->head().lost_changes, 1);
    LogError("{} was reported as done, but {}: {}", call.what,
             call.caller->late() ? "may be lost with its lease" : "failed", ToString(reply.error()));
  }
  Finish(call.caller->early(), call.slot, reply);
}

}  // namespace shoal::client
