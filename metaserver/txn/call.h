// Call: the messages of one request, and the function that answers it. Only this function knows their types: the driver
// works on what is declared here.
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

// What a request is about, as far as it says so. A plain value.
struct Subject {
  InodeId directory;
  InodeId inode;  // that is in it, or that is all that is known
};

// Hears of requests that have ended.
class CallCounter {
 public:
  virtual void Count(int method, const pb::Caller& caller, const Subject& subject, Duration latency) = 0;

 protected:
  ~CallCounter() = default;
};

// What all methods have. Made for each request, by New() of the one that was registered. Namespace thread.
class Call {
 public:
  virtual ~Call() = default;
  virtual Message& request() = 0;
  virtual Message& response() = 0;
  virtual const pb::Caller* caller() const = 0;  // null: the method's requests have none
  virtual pb::Caller* mutable_caller() = 0;
  virtual SessionId session() const = 0;  // that the request speaks of; none: of none
  virtual Subject subject() const = 0;
  virtual NamedInodes named() const = 0;
  virtual bool declares_inodes() const = 0;  // fields.h has its request
};

// A method that is one operation.
class OpCall : public Call {
 public:
  virtual std::unique_ptr<OpCall> New() const = 0;
  virtual Status Run(View& view) = 0;
  // Whether the response says the same as an earlier, serialized one.
  virtual bool SameAs(const std::string& earlier) const = 0;
  virtual bool is_comparable() const = 0;  // fields.h has its response
};

// A method that takes several steps.
class TaskCall : public Call {
 public:
  virtual std::unique_ptr<TaskCall> New() const = 0;
  // The call outlives the task.
  virtual Task<Result<TxnId>> Run(CallInfo info) = 0;
};

// The messages of a method.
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

// `Function`: Status(View&, const Req&, Resp&).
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

// `Function`: Task<Result<TxnId>>(CallInfo, const Req&, Resp&).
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
