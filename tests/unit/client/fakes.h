// Fakes: a scripted metaserver with one file and scripted chunkservers, over the real RPC layer.
#pragma once

#include <gtest/gtest.h>

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "client/engine.h"
#include "client/state/leases.h"
#include "common/base/checksum.h"
#include "common/proto/chunk.pb.h"
#include "common/proto/lease.pb.h"
#include "common/proto/meta.pb.h"
#include "common/rpc/rpc.h"

namespace shoal::client {

// One server on the fakes' loop. A hook sees each request first; when it returns true it has dealt with it.
class FakeServer {
 public:
  using Hook = std::function<bool(Request&)>;
  FakeServer(EventLoop& loop, pb::Role role, std::string name) : loop_(loop), server_({&loop}, context_, dispatcher_) {
    context_.key = ClusterKey::ForTest();
    context_.role = role;
    context_.name = std::move(name);
    if (role == pb::ROLE_METASERVER) context_.incarnation = 1;
  }
  virtual ~FakeServer() = default;
  void Listen() {
    Status listening = server_.Listen(Address{"127.0.0.1", 0});
    CHECK(listening.has_value());
  }
  void Stop() { server_.Stop(); }
  Address address() const { return {"127.0.0.1", server_.port()}; }
  EventLoop& loop() { return loop_; }

  // From the test's thread.
  void SetHook(pb::Method method, Hook hook) {
    loop_.Sync([&] { hooks_[method] = std::move(hook); });
  }
  int Count(pb::Method method) {
    int n = 0;
    loop_.Sync([&] { n = counts_[method]; });
    return n;
  }

 protected:
  template <typename Message>
  void Serve(pb::Method method, std::function<void(Request, Message)> answer) {
    dispatcher_.On(method, [this, method, answer](Request request) {
      ++counts_[method];
      auto hook = hooks_.find(method);
      if (hook != hooks_.end() && hook->second && hook->second(request)) return;
      Message message;
      CHECK(request.Parse(message).has_value());
      answer(std::move(request), std::move(message));
    });
  }

  EventLoop& loop_;
  RpcContext context_;
  Dispatcher dispatcher_;
  std::map<int, Hook> hooks_;
  std::map<int, int> counts_;
  RpcServer server_;
};

// A hook that answers with this error, the first `times` times.
inline FakeServer::Hook AnswerError(ErrorCode code, int times = INT_MAX) {
  return [code, left = times](Request& request) mutable {
    if (left-- <= 0) return false;
    request.AnswerError(Error{code, "the test says so"});
    return true;
  };
}

// Stores chunks in memory; replicas of all fakes share the bytes, so any order of replicas reads the same.
class FakeChunkServer : public FakeServer {
 public:
  struct Write {
    uint64_t write_id;
    uint32_t version;
    uint32_t offset;
    size_t bytes;
    bool create;
    bool sync;
  };
  using Store = std::map<uint64_t, std::string>;  // chunk -> bytes

  FakeChunkServer(EventLoop& loop, Store& store, std::string name)
      : FakeServer(loop, pb::ROLE_CHUNKSERVER, std::move(name)), store_(store) {
    Serve<pb::WriteChunkRequest>(pb::WRITE_CHUNK,
                                 [this](Request r, pb::WriteChunkRequest m) { OnWrite(std::move(r), m); });
    Serve<pb::ReadChunkRequest>(pb::READ_CHUNK, [this](Request r, pb::ReadChunkRequest m) { OnRead(std::move(r), m); });
    Serve<pb::SyncChunkRequest>(pb::SYNC_CHUNK,
                                [](Request r, const pb::SyncChunkRequest&) { r.Answer(pb::SyncChunkResponse()); });
    Serve<pb::VerifyChunkRequest>(pb::VERIFY_CHUNK, [](Request r, const pb::VerifyChunkRequest&) {
      pb::VerifyChunkResponse response;
      response.set_good(false);
      r.Answer(response);
    });
  }
  std::vector<Write> writes;      // applied, in order; on the loop
  bool corrupt = false;           // answers to reads have a flipped bit
  std::set<uint32_t> bad_blocks;  // of every chunk: have one, whoever reads them

 private:
  void OnWrite(Request request, const pb::WriteChunkRequest& message) {
    std::string& bytes = store_[message.chunk()];
    size_t at = 0;
    int sum = 0;
    for (const pb::Segment& segment : message.segments()) {
      uint32_t end = segment.offset() + segment.length();
      if (bytes.size() < end) bytes.resize(end);
      if (message.kind() == pb::WRITE_ZERO) {
        std::memset(bytes.data() + segment.offset(), 0, segment.length());
        continue;
      }
      std::memcpy(bytes.data() + segment.offset(), request.payload().data() + at, segment.length());
      for (uint32_t from = segment.offset(); from < end; from = (from / 4096 + 1) * 4096) {
        size_t size = std::min<uint32_t>(end, (from / 4096 + 1) * 4096) - from;
        EXPECT_EQ(message.checksums(sum++), BlockChecksum(bytes.data() + from, size));
      }
      at += segment.length();
    }
    EXPECT_EQ(at, request.payload().size());
    EXPECT_EQ(sum, message.checksums_size());
    writes.push_back(
        {message.write_id(), message.version(), message.segments(0).offset(), at, message.create(), message.sync()});
    pb::WriteChunkResponse response;
    response.set_number(++numbers_[message.chunk()]);
    request.Answer(response);
  }
  void OnRead(Request request, const pb::ReadChunkRequest& message) {
    Buffer payload = Buffer::Zeros(message.length());
    const std::string& bytes = store_[message.chunk()];
    if (message.offset() < bytes.size()) {
      size_t size = std::min<size_t>(message.length(), bytes.size() - message.offset());
      std::memcpy(payload.mutable_data(), bytes.data() + message.offset(), size);
    }
    pb::ReadChunkResponse response;
    for (uint32_t at = 0; at < message.length(); at += 4096) {
      bool never = message.offset() + at >= bytes.size();
      response.add_checksums(never ? 0 : BlockChecksum(payload.data() + at, 4096));
    }
    if (corrupt) payload.mutable_data()[1] ^= 4;
    for (uint32_t bad : bad_blocks) {
      if (bad * 4096 >= message.offset() && bad * 4096 < message.offset() + message.length()) {
        payload.mutable_data()[bad * 4096 - message.offset()] ^= 4;
      }
    }
    request.Answer(response, {payload});
  }
  Store& store_;
  std::map<uint64_t, uint64_t> numbers_;  // of the last write of each chunk
};

// One directory (the root) and any number of files named by number; one chunk record per (inode, index).
class FakeMeta : public FakeServer {
 public:
  explicit FakeMeta(EventLoop& loop) : FakeServer(loop, pb::ROLE_METASERVER, "meta") {
    Serve<pb::OpenSessionRequest>(pb::OPEN_SESSION, [this](Request r, pb::OpenSessionRequest m) {
      sessions.push_back(m);
      client = r.connection();
      pb::OpenSessionResponse response;
      response.set_resumed(m.session() != 0 && !forget_sessions);
      response.set_session(response.resumed() ? m.session() : 7 + sessions.size());
      response.set_timeout_ms(timeout_ms);
      response.set_slots(slots);
      response.set_max_waits(512);
      response.set_cluster_uuid("test");
      r.Answer(response);
    });
    Serve<pb::HandInRequest>(pb::HAND_IN, [](Request r, auto) { r.Answer(pb::HandInResponse()); });
    Serve<pb::KeepAliveRequest>(pb::KEEP_ALIVE, [](Request r, auto) { r.Answer(pb::KeepAliveResponse()); });
    Serve<pb::CloseSessionRequest>(pb::CLOSE_SESSION, [](Request r, auto) { r.Answer(pb::CloseSessionResponse()); });
    Serve<pb::ReleaseRequest>(pb::RELEASE, [](Request r, auto) { r.Answer(pb::ReleaseResponse()); });
    Serve<pb::FsyncRequest>(pb::FSYNC, [](Request r, auto) { r.Answer(pb::FsyncResponse()); });
    Serve<pb::SyncAllRequest>(pb::SYNC_ALL, [](Request r, auto) { r.Answer(pb::SyncAllResponse()); });
    Serve<pb::SetLockRequest>(pb::SET_LOCK, [](Request r, auto) { r.Answer(pb::SetLockResponse()); });
    Serve<pb::SetAttrRequest>(pb::SET_ATTR, [](Request r, auto) { r.Answer(pb::AttrResponse()); });
    Serve<pb::MkdirRequest>(pb::MKDIR, [](Request r, auto) { r.Answer(pb::AttrResponse()); });
    Serve<pb::CreateRequest>(pb::CREATE, [this](Request r, pb::CreateRequest m) {
      uint64_t inode = next_inode++;
      pb::OpenResponse response;
      response.set_created(true);
      response.set_spacious(spacious);
      names[m.name()] = inode;
      pb::Attr& attr = attrs[inode];
      attr.set_inode(inode);
      attr.set_nlink(1);
      attr.set_mode(0100644);
      attr.set_change(1);
      attr.set_lease(2);
      *response.mutable_attr() = attr;
      if (m.first_chunk()) *response.add_extents() = GrantOf(inode, 0);
      r.Answer(response);
    });
    Serve<pb::LookupRequest>(pb::LOOKUP, [this](Request r, pb::LookupRequest m) {
      if (!names.contains(m.name())) return r.AnswerError({ErrorCode::kNotFound, ""});
      pb::AttrResponse response;
      *response.mutable_attr() = attrs[names[m.name()]];
      r.Answer(response);
    });
    Serve<pb::RenameRequest>(pb::RENAME, [this](Request r, pb::RenameRequest m) {
      pb::RenameResponse response;
      response.set_inode(names[m.new_name()] = names[m.name()]);
      names.erase(m.name());
      r.Answer(response);
    });
    Serve<pb::UnlinkRequest>(pb::UNLINK, [this](Request r, pb::UnlinkRequest m) {
      const auto name = names.extract(m.name());
      if (!name) return r.AnswerError({ErrorCode::kNotFound, m.name()});
      pb::Attr& attr = attrs[name.mapped()];
      attr.set_nlink(0);
      attr.set_change(attr.change() + 1);
      pb::UnlinkResponse response;
      response.set_inode(attr.inode());
      *response.mutable_attr() = attr;
      r.Answer(response);
    });
    Serve<pb::OpenRequest>(pb::OPEN, [this](Request r, pb::OpenRequest m) {
      pb::OpenResponse response;
      response.set_spacious(spacious);
      *response.mutable_attr() = attrs[m.inode()];
      for (auto& [key, extent] : extents) {
        if (key.first == m.inode()) *response.add_extents() = Plain(extent);
      }
      r.Answer(response);
    });
    Serve<pb::GetXattrRequest>(pb::GET_XATTR, [](Request r, const pb::GetXattrRequest&) {
      r.AnswerError({ErrorCode::kNoData, ""});
    });
    Serve<pb::AcquireLeaseRequest>(pb::ACQUIRE_LEASE, [this](Request r, pb::AcquireLeaseRequest m) {
      pb::AcquireLeaseResponse response;
      *response.mutable_attr() = attrs[m.inode()];
      response.mutable_attr()->set_inode(m.inode());
      response.mutable_attr()->set_lease(m.exclusive() ? 2 : 1);
      r.Answer(response);
    });
    Serve<pb::FallocateRequest>(pb::FALLOCATE, [this](Request r, pb::FallocateRequest m) {
      pb::AttrResponse response;
      *response.mutable_attr() = attrs[m.inode()];
      r.Answer(response);
    });
    Serve<pb::GetAttrRequest>(pb::GET_ATTR, [this](Request r, pb::GetAttrRequest m) {
      pb::AttrResponse response;
      *response.mutable_attr() = attrs[m.inode()];
      r.Answer(response);
    });
    Serve<pb::GetExtentsRequest>(pb::GET_EXTENTS, [this](Request r, pb::GetExtentsRequest m) {
      pb::GetExtentsResponse response;
      *response.mutable_attr() = attrs[m.inode()];
      for (auto& [key, extent] : extents) {
        if (key.first == m.inode()) *response.add_extents() = Plain(extent);
      }
      r.Answer(response);
    });
    Serve<pb::GrantWriteRequest>(pb::GRANT_WRITE, [this](Request r, pb::GrantWriteRequest m) {
      if (m.expected_change() != 0 && m.expected_change() != attrs[m.inode()].change())
        return r.AnswerError({ErrorCode::kStale, "somebody has changed the file"});
      pb::GrantWriteResponse response;
      *response.add_extents() = GrantOf(m.inode(), m.first_index());
      r.Answer(response);
    });
    Serve<pb::CommitWriteRequest>(pb::COMMIT_WRITE, [this](Request r, pb::CommitWriteRequest m) {
      pb::Attr& attr = attrs[m.inode()];
      if (m.expected_change() != 0 && m.expected_change() != attr.change())
        return r.AnswerError({ErrorCode::kStale, "somebody has changed the file"});
      Commit(attr, m);
      for (uint64_t index : m.written_indices()) extents[{m.inode(), index}].set_written(true);
      pb::CommitWriteResponse response;
      *response.mutable_attr() = attr;
      r.Answer(response);
    });
    Serve<pb::ReportReplicaRequest>(pb::REPORT_REPLICA, [this](Request r, pb::ReportReplicaRequest m) {
      reports.push_back(m);
      pb::Extent& extent = extents[{m.inode(), m.index()}];
      if (m.for_write() && extent.version() == m.version()) {
        extent.set_version(extent.version() + 1);
        if (drops_head) extent.mutable_replicas()->DeleteSubrange(0, 1);
      }
      pb::ReportReplicaResponse response;
      *response.mutable_extent() = m.for_write() ? GrantOf(m.inode(), m.index()) : Plain(extent);
      r.Answer(response);
    });
  }

  static void Commit(pb::Attr& attr, const pb::CommitWriteRequest& written) {
    attr.set_size(std::max(attr.size(), written.end()));
    attr.set_mtime_ns(written.mtime_ns());
    attr.set_change(attr.change() + 1);
  }
  pb::Extent GrantOf(uint64_t inode, uint64_t index) {
    pb::Extent& extent = extents[{inode, index}];
    if (extent.chunk() == 0) {
      extent.set_index(index);
      extent.set_chunk(inode * 1000 + index + 1);
      extent.set_version(1);
      for (size_t i = 0; i < chunk_addresses.size(); ++i) {
        pb::Replica* replica = extent.add_replicas();
        replica->set_server(static_cast<uint32_t>(i + 1));
        replica->set_instance(100 + i);
        replica->set_address(chunk_addresses[i]);
        replica->set_live(true);
      }
    }
    pb::Extent granted = extent;
    granted.set_lease(++next_lease);
    return granted;
  }
  static pb::Extent Plain(pb::Extent extent) {
    extent.set_lease(0);
    return extent;
  }

  // On the loop.
  std::map<uint64_t, pb::Attr> attrs;
  std::map<std::string, uint64_t> names;
  uint32_t timeout_ms = 30000;  // the session timeout that clients are given
  bool spacious = true;
  uint32_t slots = 8;
  bool drops_head = true;  // of a chunk that is reported by its writer
  std::map<std::pair<uint64_t, uint64_t>, pb::Extent> extents;
  std::vector<std::string> chunk_addresses;
  std::vector<pb::OpenSessionRequest> sessions;
  std::weak_ptr<Connection> client;  // the last one
  std::vector<pb::ReportReplicaRequest> reports;
  uint64_t next_inode = 100;
  uint64_t next_lease = 0;
  bool forget_sessions = false;
};

// The caches of a kernel that has a dirty page of a mapping, and writes it out when the file is dropped.
class FakeCaches : public Caches {
 public:
  Task<void> Drop(InodeId, bool) override {
    if (page.empty()) co_return;
    Buffer bytes = std::exchange(page, Buffer());
    WriteHow how;
    how.mapped = true;
    Result<uint64_t> result = co_await engine->Write(*file, 0, std::move(bytes), how);
    written.set_value(std::move(result));
  }
  void Exposed(const Attr&) override {}

  Engine* engine = nullptr;
  Handle* file = nullptr;
  Buffer page;
  std::promise<Result<uint64_t>> written;
};

// A fake metaserver, three fake chunkservers and an engine. Owner: a test.
class FakeCluster {
 public:
  FakeCluster() : server_loop("fakes"), client_loop("client"), meta(server_loop) {
    server_loop.Start();
    client_loop.Start();
    for (int i = 0; i < 3; ++i) {
      chunk.push_back(std::make_unique<FakeChunkServer>(server_loop, store, "chunk-" + std::to_string(i + 1)));
      chunk.back()->Listen();
      meta.chunk_addresses.push_back(chunk.back()->address().ToString());
    }
    meta.Listen();
    options.meta = {meta.address()};
    options.key = ClusterKey::ForTest();
    options.timeout = 20s;
    options.read_ahead = 0;
  }
  ~FakeCluster() {
    if (engine) {
      (void)RunOn(client_loop, engine->Stop(1s));
      client_loop.Sync([&] { engine.reset(); });
    }
    meta.Stop();
    for (auto& c : chunk) c->Stop();
    held.clear();
  }
  void Start() {
    client_loop.Sync([&] { engine = std::make_unique<Engine>(client_loop, options, metrics); });
    Status started = Run(engine->Start());
    ASSERT_TRUE(started) << ToString(started.error());
  }
  template <typename T>
  T Run(Task<T> task) {
    return RunOn(client_loop, std::move(task));
  }
  template <typename T>
  std::future<T> Begin(Task<T> task) {
    return std::async(std::launch::async, [this, t = std::move(task)]() mutable { return Run(std::move(t)); });
  }
  HandlePtr Create(int flags) {
    Result<Opened> opened = Run(engine->Create(cred, kRootInode, "f", 0644, flags));
    EXPECT_TRUE(opened) << ToString(opened.error());
    return opened ? std::move(opened->handle) : nullptr;
  }
  Result<uint64_t> Write(Handle& handle, uint64_t offset, const std::string& bytes) {
    return Run(engine->Write(handle, offset, Buffer::CopyOf(bytes)));
  }
  std::string Read(Handle& handle, uint64_t offset, size_t length) {
    Result<Payload> payload = Run(engine->Read(handle, offset, length));
    EXPECT_TRUE(payload) << ToString(payload.error());
    return payload ? std::string(Flatten(*payload).view()) : "";
  }
  // Returns when the client has given it up.
  void Recall(InodeId inode) {
    pb::RecallLeasesRequest recall;
    recall.add_leases()->set_inode(inode.value);
    std::shared_ptr<Connection> connection;
    server_loop.Sync([&] { connection = meta.client.lock(); });
    ASSERT_TRUE(connection);
    EXPECT_TRUE(RunOn(server_loop, AskBack(std::move(connection), std::move(recall))));
  }
  static Task<bool> AskBack(std::shared_ptr<Connection> connection, pb::RecallLeasesRequest recall) {
    PendingReply pending = connection->Call(pb::RECALL_LEASES, recall, Payload(), 10s);
    Result<Reply> reply = co_await pending;
    co_return reply.has_value();
  }
  void UseCaches(Handle& file) {
    client_loop.Sync([&] {
      caches.engine = engine.get();
      caches.file = &file;
      engine->UseCaches(&caches);
    });
  }
  uint64_t Metric(const std::string& name) { return metrics.counter(name, "").value(); }
  // A hook that keeps requests without an answer until the end.
  FakeServer::Hook Hold() {
    return [this](Request& request) {
      held.push_back(std::make_unique<Request>(std::move(request)));
      return true;
    };
  }

  EventLoop server_loop;
  EventLoop client_loop;
  FakeChunkServer::Store store;
  FakeMeta meta;
  std::vector<std::unique_ptr<FakeChunkServer>> chunk;
  std::vector<std::unique_ptr<Request>> held;  // on the fakes' loop
  FakeCaches caches;
  Metrics metrics;
  ClientOptions options;
  Cred cred;
  std::unique_ptr<Engine> engine;
};

}  // namespace shoal::client
