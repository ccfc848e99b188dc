#include "metaserver/standby/etcd_keeper.h"

#include "common/base/log.h"
#include "metaserver/standby/epoch.h"
#include "metaserver/standby/etcd_client.h"
#include "metaserver/standby/etcd_cluster.h"

namespace shoal::meta::standby {
namespace {

// The number of threads that send requests to etcd. Several are needed: an unanswered request is repeated every half
// second, while the earlier one may still be waiting for a dead member.
constexpr int kAskers = 6;
constexpr auto kAskTime = 1s;
constexpr Duration kTendEvery = 2s, kTendAgain = 100ms;
// An etcd with damaged or outdated data exits whenever it is started, so it is replaced after failing for this long.
constexpr Duration kReplaceAfter = 10s;
constexpr int kQuickTries = 50;

}  // namespace

EtcdKeeper::EtcdKeeper(EventLoop& loop, EtcdDirectory directory, Member self, EtcdClient::Dial dial,
                       std::function<void(const Record&)> learn)
    : loop_(loop),
      directory_(std::move(directory)),
      self_(self),
      dial_(std::move(dial)),
      learn_(std::move(learn)),
      askers_("etcd-ask", kAskers),
      tender_("etcd-tend") {}

void EtcdKeeper::Stop() {
  stopping_ = true;
  askers_.Finish();
  tender_.Finish();
}

Result<Record> EtcdKeeper::AskAnybody(const Record& record, bool swap) const {
  const auto ask = [&](Member member) {
    const EtcdClient etcd(directory_, member, kAskTime, member == self_ ? nullptr : dial_);
    if (swap) return etcd.Swap(record);
    Result<Record> found = etcd.Read(EpochOf(record.term));
    return found ? RestoreRecord(etcd, record, std::move(*found)) : found;
  };
  Result<Record> own = ask(self_);
  for (const auto& [member, contact] : record.members) {
    if (own || stopping_) break;
    if (member == self_) continue;
    if (Result<Record> other = ask(member)) return other;
  }
  return own;
}

void EtcdKeeper::Ask(const Record& record, bool swap) {
  if (asking_ == kAskers || stopping_) return;
  ++asking_;
  askers_.Push([this, record, swap] {
    loop_.Post([this, answer = AskAnybody(record, swap)] {
      --asking_;
      if (answer) Answered(answer);
    });
  });
}

void EtcdKeeper::Answered(const Result<Record>& answer) {
  if (stopping_) return;
  if (!answer && record_problem_.empty())
    LogWarning("no other metaserver could take over now: {}", answer.error().message);
  record_problem_ = answer ? "" : answer.error().message;
  if (answer) learn_(*answer);
}

void EtcdKeeper::Tick(const Record& known, bool enters) {
  if (const uint64_t epoch = EpochOf(known.term); std::exchange(epoch_, epoch) != epoch) {
    own_problem_ = "etcd is starting";  // a new epoch has a new etcd cluster, in which this etcd has no vote yet
    tend_at_ = {};
  }
  if (tending_ || stopping_ || Now() < tend_at_) return;
  tending_ = true;
  const bool replace = stale_since_ && Now() - *stale_since_ > kReplaceAfter;
  tender_.Push([this, known, enters, replace] {
    loop_.Post([this, answer = AskAnybody(known, false)] { Answered(answer); });
    Status tended = ExpectSupervisor(directory_);
    if (tended && (!enters || stopping_))
      tended = Fail(ErrorCode::kNotReady, "etcd starts when the metadata is copied");
    if (tended) tended = TendEtcd(directory_, self_, known, replace);
    loop_.Post([this, tended, epoch = EpochOf(known.term)] {
      tending_ = false;
      if (epoch == epoch_) Tended(tended);
    });
  });
}

void EtcdKeeper::Tended(const Status& tended) {
  const std::string problem = tended ? "" : tended.error().message;
  const bool same = std::exchange(own_problem_, problem) == problem;
  if (tended || tended.error().code != ErrorCode::kStale) {
    stale_since_.reset();
  } else if (!stale_since_) {
    stale_since_ = Now();
  }
  const bool well = tended && record_problem_.empty();
  failures_ = well || !same ? 0 : failures_ + 1;
  if (!same && !stopping_) LogInfo("this metaserver's etcd: {}", tended ? "it has a vote" : problem);
  tend_at_ = Now() + (well || failures_ > kQuickTries ? kTendEvery : kTendAgain);
}

}  // namespace shoal::meta::standby
