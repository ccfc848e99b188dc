// Tests that a client whose key is confined to a directory can't use an inode or snapshot outside it in any request.
// Methods and fields are found by reflection, so a new integer field is tested as an inode unless request_fields.h
// lists it.
#include "common/rpc/methods.h"
#include "tests/unit/metaserver/harness.h"
#include "tests/unit/metaserver/request_fields.h"
#include "tests/unit/tenants/tenants.h"

namespace shoal::test {
namespace {

using meta::FieldPath;
using AnyMessage = google::protobuf::Message;

// The fields in which an inode outside the key's directory does not get the request refused, but is treated like a
// deleted inode.
const std::set<std::string> kIgnoredOutside = {
    "AcquireLeaseRequest.alone",  "BlameRequest.inode",     "BlameRequest.parent",     "GetAreasRequest.after",
    "KeepAliveRequest.released",  "ReleaseRequest.inodes",  "RemoveTreeRequest.inode", "RemoveTreeRequest.places.inode",
    "RenameRequest.inode",        "RenameRequest.replaced", "ReturnLocksRequest.file", "ReturnLocksRequest.locks.inode",
    "UnlinkRequest.inode",        "ReleaseRequest.written", "ReleaseRequest.disowned", "ReleaseRequest.suspended",
    "SetAttrRequest.atimes.inode"};
// The fields in which a reconnecting client claims open files, leases and locks. They are tested in edges_test.cc
// instead.
const std::set<std::string> kClaims = {"OpenSessionRequest.open_inodes", "OpenSessionRequest.shared",
                                       "OpenSessionRequest.exclusive",   "OpenSessionRequest.locks.inode",
                                       "OpenSessionRequest.known",       "OpenSessionRequest.ranged"};

bool IsSnapshotField(const std::string& name) {
  return name.ends_with("snapshot") || name == "from" || name == "to" || name == "number";
}

class EveryField : public Tenants {
 protected:
  void ForEachNumber(const std::function<void(pb::Method, meta::Call&, const FieldPath&)>& each) {
    meta::Harness prototypes(meta::MakeChunkService);
    prototypes.Start();
    const std::string before = Outside();
    for (int number = pb::Method_MIN; number <= pb::Method_MAX; ++number) {
      const auto method = static_cast<pb::Method>(number);
      const auto call = IsForClientKeys(method) ? prototypes.parts().driver.NewCall(method) : nullptr;
      if (!call) continue;
      std::vector<FieldPath> paths;
      meta::FindIntegers(*meta::RequestOf(*call).GetDescriptor(), {}, &paths);
      for (const FieldPath& path : paths) {
        SCOPED_TRACE(pb::Method_Name(method) + " " + meta::PathText(path));
        each(method, *call, path);
      }
    }
    EXPECT_EQ(Outside(), before);
  }

  // Sends a request as the tenant, with the field at `path` set to `number` and the other fields naming the tenant's
  // own files. Returns the response or error as text that can be compared between calls.
  std::string Answer(pb::Method method, meta::Call& call, const FieldPath& path, uint64_t number,
                     uint64_t snapshot = 0) {
    AnyMessage& request = meta::RequestOf(call);
    request.Clear();
    const std::map<std::string, uint64_t> own = {{"session", tenant_->session}, {"inode", ours_.file},
                                                 {"source", ours_.popular},     {"parent", ours_.volume},
                                                 {"new_parent", ours_.volume},  {"from", ours_.snapshot}};
    for (const auto& [name, value] : own) {
      const meta::Field* field = request.GetDescriptor()->FindFieldByName(name);
      if (field && meta::IsInteger(*field)) meta::PutNumber(&request, {field}, value);
    }
    for (const char* name : {"name", "new_name"}) {
      if (const meta::Field* field = request.GetDescriptor()->FindFieldByName(name))
        request.GetReflection()->SetString(&request, field, "symlink");
    }
    if (pb::Caller* caller = call.mutable_caller()) {
      caller->set_session(tenant_->session);
      caller->set_snapshot(snapshot);
      caller->set_root(kRootInode.value);  // claims the whole tree; the key's root must override this
      caller->set_late(true);              // CREATE and MKDIR then look at an inode that exists
    }
    // Keys are lent only to users other than root, and only for the lending key's whole directory.
    if (auto* loan = dynamic_cast<pb::LendKeyRequest*>(&request)) {
      loan->mutable_caller()->set_uid(1000);
      loan->set_inode(ours_.top);
    }
    meta::PutNumber(&request, path, number);
    const Status done = tenant_->AskAny(method, request, &call.response());
    if (done && method == pb::KEEP_ALIVE) return "OK";  // the response has the time, so it can't be compared
    if (done && method == pb::LEND_KEY) return "OK";    // each response has a different key, so it can't be compared
    if (done) return "OK " + dynamic_cast<AnyMessage&>(call.response()).ShortDebugString();
    std::string text = done.error().message + " ";
    const std::string hex = fmt::format(" {:x} ", number);
    if (const size_t at = text.rfind(hex); at != text.npos) text.erase(at, hex.size());
    return std::string(ErrorName(done.error().code)) + " " + text;
  }

  std::vector<uint64_t> Foreign() const {
    return {kRootInode.value, theirs_.top,    theirs_.volume,  theirs_.file,   theirs_.symlink,
            theirs_.popular,  theirs_.orphan, theirs_.unnamed, theirs_.trashed};
  }
  std::string Outside() {
    std::string state;
    for (const uint64_t inode : Foreign()) {
      const auto found = admin_.Ask<pb::AttrResponse>(pb::GET_ATTR, About<pb::GetAttrRequest>(inode));
      state += found ? found->message.ShortDebugString() : "gone";
    }
    const auto list = About<pb::ListSnapshotsRequest>(theirs_.volume);
    return state + Must<pb::ListSnapshotsResponse>(admin_, pb::LIST_SNAPSHOTS, list).ShortDebugString();
  }
};

TEST_F(EveryField, InodesOutsideLookDeleted) {
  const std::set<std::string> no_inodes = meta::NoInodes();
  int refused = 0;
  ForEachNumber([&](pb::Method method, meta::Call& call, const FieldPath& path) {
    const std::string &name = path.back()->name(), text = meta::PathText(path);
    if (name == "session" || no_inodes.contains(path.back()->containing_type()->name() + "." + name)) return;
    if (kClaims.contains(text)) return;
    const bool is_new = text == "CreateRequest.inode" || text == "MkdirRequest.inode" || text == "SymlinkRequest.inode";
    for (const uint64_t snapshot : {uint64_t{0}, ours_.snapshot}) {
      if (snapshot && !HasTrait(method, kReadsSnapshots)) continue;
      for (const uint64_t inode : Foreign()) {
        const std::string answer = Answer(method, call, path, inode, snapshot);
        EXPECT_TRUE(is_new || answer == Answer(method, call, path, gone_, snapshot)) << inode << ": " << answer;
        EXPECT_NE(answer.contains("outside the key's root"), kIgnoredOutside.contains(text)) << inode << ": " << answer;
      }
    }
    refused += !kIgnoredOutside.contains(text);
  });
  EXPECT_GE(refused, 45);
}

// Requests that name only the tenant's own files must pass the access check. Otherwise InodesOutsideLookDeleted could
// pass because a field other than the tested one causes the refusal.
TEST_F(EveryField, TheSameRequestsAreAdmittedInside) {
  meta::Harness prototypes(meta::MakeChunkService);
  prototypes.Start();
  for (int number = pb::Method_MIN; number <= pb::Method_MAX; ++number) {
    const auto method = static_cast<pb::Method>(number);
    const auto call = IsForClientKeys(method) ? prototypes.parts().driver.NewCall(method) : nullptr;
    if (!call || !call->caller()) continue;
    const std::string answer = Answer(method, *call, {}, 0);
    EXPECT_FALSE(answer.contains("key's") || answer.starts_with("ACCESS_DENIED"))
        << pb::Method_Name(method) << ": " << answer;
  }
}

TEST_F(EveryField, SnapshotsOutsideLookDeleted) {
  ForEachNumber([&](pb::Method method, meta::Call& call, const FieldPath& path) {
    if (!IsSnapshotField(path.back()->name())) return;
    for (const uint64_t snapshot : {theirs_.snapshot, snapshot_above_}) {
      const std::string answer = Answer(method, call, path, snapshot);
      EXPECT_EQ(answer, Answer(method, call, path, 4711));
      EXPECT_TRUE(!answer.starts_with("OK") || method == pb::DELETE_SNAPSHOT) << answer;
    }
  });
}

}  // namespace
}  // namespace shoal::test
