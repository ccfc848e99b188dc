#include "metaserver/policy/policy_ops.h"

#include <sys/stat.h>

#include "common/report/policy.h"
#include "metaserver/chunks/records.h"
#include "metaserver/db/metadata_format.h"
#include "metaserver/events/journal.h"
#include "metaserver/namespace/path.h"
#include "metaserver/policy/change.h"
#include "metaserver/policy/sweeper.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/transfers/set_copies.h"
#include "metaserver/txn/features.h"

namespace shoal::meta {
namespace {

constexpr size_t kMostPolicies = 4096;
constexpr size_t kMostNameBytes = 4096;

Status DescribePath(View& view, const pb::PolicyRequest& request, pb::PolicyResponse* response) {
  TRY_ASSIGN(const InodeId id, ResolveTarget(view, request.inode(), request.path()));
  TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
  if (!inode) return Fail(ErrorCode::kNotFound, "it no longer exists");
  if (!S_ISDIR(inode->mode()) && !S_ISREG(inode->mode()))
    return Fail(ErrorCode::kInvalidArgument, "it is neither a file nor a directory, so it has no policy");
  const PolicyTable& policies = view.file_system().policies;
  response->set_inode(id.value);
  response->set_directory(S_ISDIR(inode->mode()));
  response->set_own(!response->directory() || inode->policy() != 0 || id == kRootInode);
  *response->mutable_policy() = *response->mutable_policy_before() = policies.Of(policies.NumberOf(*inode));
  response->set_copies(CopiesOf(*inode, view.file_system().default_copies));
  response->set_copies_before(response->copies());
  return {};
}

void DescribeRun(const pb::CopiesRun* run, pb::PolicyResponse* response) {
  if (!run) return;
  response->set_run(run->id());
  response->set_marked(run->marked());
  response->set_files(run->files());
  response->set_chunks_left(run->chunks_left());
}

Result<uint32_t> FindOrAddPolicy(View& view, const pb::PolicyRecord& policy) {
  const auto& all = view.file_system().policies.all();
  for (const auto& [number, known] : all) {
    if (IsSamePolicy(known, policy)) return number;
  }
  if (all.size() >= kMostPolicies) {
    return Fail(
        ErrorCode::kInvalidArgument,
        fmt::format("{} different policies have been set, which is the limit: use one of them again", all.size()));
  }
  const uint32_t number = all.empty() ? 1 : all.rbegin()->first + 1;
  *view.Put<pb::PolicyRecord>(PolicyKey(number)) = policy;
  return number;
}

}  // namespace

Task<Result<TxnId>> PolicyOps::Answer(CallInfo info, const pb::PolicyRequest& request, pb::PolicyResponse& response) {
  bool rehearsed = false;
  auto op = [&](View& view) -> Status {
    response.Clear();
    TRY(Act(view, info, request, &response));
    rehearsed = request.dry_run();  // a dry run makes every check, then fails on purpose to discard its changes
    return rehearsed ? Fail(ErrorCode::kCancelled) : Status();
  };
  const CommitLevel level = request.action() == pb::PolicyRequest::SHOW ? CommitLevel::kLogged : CommitLevel::kDurable;
  const Result<TxnId> done = co_await driver_.Execute(op, level);
  if (!done && !rehearsed) co_return done;
  if (rehearsed) response.clear_run();
  if (request.recount()) co_await sweeper_.Recount();
  const pb::PolicyRecord& policy = response.policy();
  response.set_k(servers_.Sites().Widest({{policy.k(), policy.m()}, policy.cold(), policy.less_safe()}).k);
  response.set_waits_for(setter_.waits_for());
  sweeper_.Fill(response.mutable_overview());
  co_return done.value_or(TxnId());
}

Status PolicyOps::Act(View& view, const CallInfo& info, const pb::PolicyRequest& request,
                      pb::PolicyResponse* response) {
  TRY(DescribePath(view, request, response));
  switch (request.action()) {
    case pb::PolicyRequest::SHOW: {
      TRY_ASSIGN(const pb::CopiesRun* run, view.Get<pb::CopiesRun>(CopiesKey(request.run())));
      DescribeRun(run, response);
      return {};
    }
    case pb::PolicyRequest::SET: return Set(view, info, request, response);
    case pb::PolicyRequest::APPLY: return Apply(view, info, request, response);
    case pb::PolicyRequest::PAUSE: return Pause(view, info, true);
    case pb::PolicyRequest::RESUME: return Pause(view, info, false);
    default: return Fail(ErrorCode::kNotSupported, "the metaserver is too old for this: upgrade it");
  }
}

Status PolicyOps::Set(View& view, const CallInfo& info, const pb::PolicyRequest& request,
                      pb::PolicyResponse* response) {
  const pb::PolicyChange& change = request.change();
  TRY_ASSIGN(const pb::PolicyRecord policy, ChangePolicy(response->policy_before(), change));
  *response->mutable_policy() = policy;
  if (change.copies()) response->set_copies(change.copies());
  const Fleet fleet = Fleet::Of(servers_);
  if (const size_t servers = fleet.ClassNamed("").servers.size(); change.copies() > servers) {
    return Fail(ErrorCode::kNotEnoughServers,
                fmt::format("each copy needs a chunkserver, and the cluster has {}: add {}, or ask for fewer copies",
                            servers, change.copies() - servers));
  }
  TRY(CheckPolicyFits(fleet, policy, response->copies()));
  pb::CopiesRun order;
  order.set_copies(change.copies());
  // Once a cluster has used policies, it can't be downgraded. So record no policy if the request only sets the number
  // of copies and the path has no policy.
  if (!change.copies() || change.has_k() || change.has_hot() || change.has_cold() || !IsNone(policy)) {
    TRY(UseFeature(view, kPoliciesFeature));
    TRY_ASSIGN(const uint32_t number, FindOrAddPolicy(view, policy));
    order.set_policy(number);
    response->set_own(true);
  }
  Note(view, info, InodeId(response->inode()),
       fmt::format("{}: the policy was set{}: {}, with {} copies; before: {}, with {}", request.name(),
                   request.recursive() ? " for everything below" : "", PolicyText(policy), response->copies(),
                   PolicyText(response->policy_before()), response->copies_before()));
  return Mark(view, request, std::move(order), response);
}

Status PolicyOps::Apply(View& view, const CallInfo& info, const pb::PolicyRequest& request,
                        pb::PolicyResponse* response) {
  if (!view.file_system().policies.in_use())
    return Fail(ErrorCode::kInvalidArgument, "it has no policy: give it one with 'shoal policy set'");
  Note(view, info, InodeId(response->inode()),
       request.name() + ": its policies were applied, whatever the age of its files");
  pb::CopiesRun order;
  order.set_apply(true);
  return Mark(view, request, std::move(order), response);
}

Status PolicyOps::Mark(View& view, const pb::PolicyRequest& request, pb::CopiesRun order,
                       pb::PolicyResponse* response) {
  order.set_inode(response->inode());
  order.set_name(request.name().substr(0, kMostNameBytes));
  TRY_ASSIGN(const pb::CopiesRun* run, setter_.Begin(view, order, request.recursive() || order.apply()));
  DescribeRun(run, response);
  return {};
}

Status PolicyOps::Pause(View& view, const CallInfo& info, bool paused) {
  if (paused == view.file_system().policies.paused()) return {};
  if (paused) {
    TRY(UseFeature(view, kPoliciesFeature));
    view.Put<pb::PolicyPause>(PolicyPauseKey());
  } else {
    view.Delete(PolicyPauseKey());
    view.OnApplied([this](TxnId) { sweeper_.StartOver(); });
  }
  Note(view, info, InodeId(), paused ? "policies were paused" : "policies were resumed");
  return {};
}

void PolicyOps::Note(View& view, const CallInfo& info, InodeId inode, std::string text) {
  view.OnApplied([this, inode, told = std::move(text), by = AuthorOf(info)](TxnId) {
    journal_.Note({.kind = EventKind::kPolicySet, .text = told, .inode = inode, .by = by});
  });
}

}  // namespace shoal::meta
