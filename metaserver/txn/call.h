// Call: one request, its response, and its handler. Only the handler knows the concrete message types; the driver uses
// the type-erased interfaces declared here.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "common/base/task.h"
#include "metaserver/txn/call_info.h"
#include "metaserver/txn/fields.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

// The directory and the inode that a request concerns. Either is 0 if it is not known.
struct Subject {
  InodeId directory;
  // The inode of the entry that the request names in `directory`; without a directory, the request's own inode.
  InodeId inode;
};

// An observer that is told of finished requests, for statistics. It sees those that came over the network and have a
// `caller` field.
class CallCounter {
 public:
  virtual void Count(int method, const pb::Caller& caller, const Subject& subject, Duration latency) = 0;

 protected:
  ~CallCounter() = default;
};

// The base of all calls. For each request, the driver makes one by calling New() on the prototype that was registered
// for the RPC method. Namespace thread.
class Call {
 public:
  virtual ~Call() = default;
  virtual Message& request() = 0;
  virtual Message& response() = 0;
  virtual const pb::Caller* caller() const = 0;  // null if this request type has no caller field
  virtual pb::Caller* mutable_caller() = 0;
  virtual SessionId session() const = 0;  // the session named in the request; 0 if it names none
  virtual Subject subject() const = 0;
  virtual NamedInodes named() const = 0;
  virtual bool declares_inodes() const = 0;  // true if fields.h defines InodesOf for this request type
};

// A call whose handler runs as a single atomic metadata operation.
class OpCall : public Call {
 public:
  virtual std::unique_ptr<OpCall> New() const = 0;
  virtual Status Run(View& view) = 0;
  // Returns true if the response equals the serialized response `earlier`, ignoring fields that may differ when a
  // request is replayed (see ClearIncidental). Always false unless is_comparable().
  virtual bool SameAs(const std::string& earlier) const = 0;
  virtual bool is_comparable() const = 0;  // true if fields.h defines ClearIncidental for this response type
};

// A call whose handler is a coroutine that may run several metadata operations.
class TaskCall : public Call {
 public:
  virtual std::unique_ptr<TaskCall> New() const = 0;
  // Runs the handler. This object must outlive the returned task.
  virtual Task<Result<TxnId>> Run(CallInfo info) = 0;
};

// Holds the request and response of one RPC method, and implements Call's accessors for their types.
template <typename Base, typename Req, typename Resp>
class TypedCall : public Base {
 public:
  Message& request() final { return request_; }
  Message& response() final { return response_; }
  const pb::Caller* caller() const final {
    if constexpr (requires { request_.caller(); }) return &request_.caller();
    return nullptr;
  }
  pb::Caller* mutable_caller() final {
    if constexpr (requires { request_.mutable_caller(); }) return request_.mutable_caller();
    return nullptr;
  }
  SessionId session() const final {
    if constexpr (requires { request_.caller(); }) return SessionId(request_.caller().session());
    if constexpr (requires { request_.session(); }) return SessionId(request_.session());
    return {};
  }
  Subject subject() const final {
    const NamedInodes inodes = named();
    if constexpr (requires { InodeOf(response_); }) {
      if (inodes.directory) return {InodeId(inodes.directory), InodeOf(response_)};
    }
    return {InodeId(inodes.directory), InodeId(inodes.inode)};
  }
  NamedInodes named() const final {
    if constexpr (kDeclared) return InodesOf(request_);
    return {};
  }
  bool declares_inodes() const final { return kDeclared; }

 protected:
  static constexpr bool kDeclared = requires(const Req& r) { InodesOf(r); };

  Req request_;
  Resp response_;
};

// An OpCall that runs a handler with the signature Status(View&, const Req&, Resp&).
template <typename Req, typename Resp, typename Function>
class TypedOp final : public TypedCall<OpCall, Req, Resp> {
 public:
  explicit TypedOp(Function run) : run_(run) {}
  std::unique_ptr<OpCall> New() const override { return std::make_unique<TypedOp>(run_); }
  Status Run(View& view) override { return run_(view, this->request_, this->response_); }
  bool SameAs([[maybe_unused]] const std::string& earlier) const override {
    if constexpr (kComparable) {
      Resp then, now = this->response_;
      if (!then.ParseFromString(earlier)) return false;
      ClearIncidental(&then);
      ClearIncidental(&now);
      return then.SerializeAsString() == now.SerializeAsString();
    }
    return false;
  }
  bool is_comparable() const override { return kComparable; }

 private:
  static constexpr bool kComparable = requires(Resp * r) { ClearIncidental(r); };

  Function run_;
};

// A TaskCall that runs a handler with the signature Task<Result<TxnId>>(CallInfo, const Req&, Resp&).
template <typename Req, typename Resp, typename Function>
class TypedTask final : public TypedCall<TaskCall, Req, Resp> {
 public:
  explicit TypedTask(Function run) : run_(run) {}
  std::unique_ptr<TaskCall> New() const override { return std::make_unique<TypedTask>(run_); }
  Task<Result<TxnId>> Run(CallInfo info) override { return run_(std::move(info), this->request_, this->response_); }

 private:
  Function run_;
};

}  // namespace shoal::meta
