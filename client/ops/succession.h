// Succession: an engine leaves its session to the next process, or takes it from the last.
#pragma once

#include <vector>

#include "client/state/pin.h"

namespace shoal::client {

class EngineImpl;

// The successor first rebuilds its predecessor's state from the journal, and then connects. So to the other parts this
// is a reconnection, and they deal with a session or leases that were lost meanwhile as ever. Records are adopted, not
// copied: the journal is complete at every moment. What waits for a chunkserver goes on after Proceed, and holds up
// only its own file.
//
// Owner: EngineImpl; lives on its loop. Errors: see Engine.
class Succession {
 public:
  Succession(EngineImpl& parts, Core& core) : parts_(parts), core_(core) {}

  // ---- the successor: succession.cc ----

  Task<Result<Inheritance>> Succeed();
  void Proceed();
  // Others may have changed files while no process had the session. Does nothing after Proceed.
  void CameTooLate();
  // Sets the words for ReportLoss. An engine without a journal has them, too.
  void NoteLoss();
  // kIo, once, if that word says that something could not be repeated.
  Status ReportLoss(uint64_t JournalHead::*word);

  // ---- the predecessor: hand_over.cc ----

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
  std::vector<Pin> files_;       // until Proceed
  std::vector<StatePtr> dirty_;  // each has an open of ours until it is written out
};

}  // namespace shoal::client
