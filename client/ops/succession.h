// Succession: hands the client's session over to the next process, or takes it over from the previous one.
#pragma once

#include <vector>

#include "client/state/pin.h"

namespace shoal::client {

class EngineImpl;

// Moves a mount's session to a new process after a crash or an upgrade. The new process first rebuilds the old one's
// state from the journal (shared memory), and then connects. The rest of the client treats that as an ordinary
// reconnection, and handles a lost session or lost leases as usual. Journal records are adopted in place, not copied,
// so the journal is complete at every moment. Work that needs a chunkserver runs once service has resumed (Proceed),
// and delays only its own file.
//
// Owned by EngineImpl, and used only on its event loop. Errors: see Engine.
class Succession {
 public:
  Succession(EngineImpl& parts, Core& core) : parts_(parts), core_(core) {}

  // ---- in the new process: succession.cc ----

  Task<Result<Inheritance>> Succeed();
  void Proceed();
  // Flags the inherited files to be checked for changes by other clients, because the session or its leases ended
  // before this process took over. Does nothing after Proceed.
  void CameTooLate();
  // Records that changes were lost, so that the next directory fsync and the next sync of everything each report an
  // error (ReportLoss). Works without a journal too.
  void NoteLoss();
  // Returns kIo and clears the flag if `word`, a flag in the journal's header, says that changes were lost.
  Status ReportLoss(uint64_t JournalHead::*word);

  // ---- in the old process: hand_over.cc ----

  Task<Status> WriteOut(Duration timeout);
  Task<Status> Freeze(Duration timeout);

 private:
  JournalHead& head() { return core_.journal ? core_.journal->head() : own_head_; }
  Status Load(Inheritance* inheritance);
  Status LoadRecord(Journal::Inherited record, Inheritance* inheritance);
  void LoadFile(JournalEntry entry);
  void LoadSent(JournalEntry entry);
  void LoadUnstable(JournalEntry entry);
  void LoadUnheard(JournalEntry entry);
  void Prepare(const StatePtr& state);
  Task<Status> CatchUp();
  Task<void> CatchUpFile(StatePtr state, Status* all);
  Task<Status> AwaitTruncation(StatePtr state);
  Task<void> Fence(StatePtr state);
  void FailHandles(const StatePtr& state, const std::string& why);
  Task<void> FinishWriting(StatePtr state);

  Task<Status> Within(Duration timeout, Task<Status> work);
  Task<Status> FlushAndSync();
  Task<Status> Drain(SteadyTime deadline);

  EngineImpl& parts_;
  Core& core_;
  JournalHead own_head_;
  std::vector<Pin> files_;       // the inherited files, pinned until Proceed
  std::vector<StatePtr> dirty_;  // inherited files with unflushed writes; each is kept open until it is flushed
};

}  // namespace shoal::client
