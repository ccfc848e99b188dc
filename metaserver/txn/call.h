// Call: the messages of one request, and the function that answers it. Only this function knows their types: the driver
// works on what is declared here.
#pragma once

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "common/base/task.h"
#include "metaserver/events/top.h"
#include "metaserver/txn/call_info.h"
#include "metaserver/txn/view.h"

namespace shoal::meta {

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
  virtual std::vector<InodeId> named() const = 0;  // by their numbers, in the request
};

// A method that is one operation.
class OpCall : public Call {
 public:
  virtual std::unique_ptr<OpCall> New() const = 0;
  virtual Status Run(View& view) = 0;
  // Whether the response says the same as an earlier, serialized one.
  virtual bool SameAs(const std::string& earlier) const = 0;
};

// A method that takes several steps.
class TaskCall : public Call {
 public:
  virtual std::unique_ptr<TaskCall> New() const = 0;
  // The call outlives the task.
  virtual Task<Result<TxnId>> Run(CallInfo info) = 0;
};

// What a request and its answer say of where it works.
template <typename Req, typename Resp>
Subject SubjectOf(const Req& request, const Resp& response) {
  Subject subject;
  if constexpr (requires { request.inode(); }) subject.inode = InodeId(request.inode());
  if constexpr (requires { request.parent(); }) subject.directory = InodeId(request.parent());
  if constexpr (requires { request.parent(), response.attr().inode(); })
    subject.inode = InodeId(response.attr().inode());
  return subject;
}

template <typename Req>
std::vector<InodeId> NamedIn(const Req& request) {
  std::vector<InodeId> ids;
  if constexpr (requires { request.inode(); }) ids.emplace_back(request.inode());
  if constexpr (requires { request.parent(); }) ids.emplace_back(request.parent());
  if constexpr (requires { request.new_parent(); }) ids.emplace_back(request.new_parent());
  if constexpr (requires { request.places(); }) {
    for (const auto& place : request.places()) ids.emplace_back(place.inode());
  }
  std::erase(ids, InodeId());
  return ids;
}

// The same but for what is not of the records (whether servers live, and their addresses; what goes with a lease), or
// was changed in the background (the wanted copies, how many blocks have data).
template <typename Response>
bool SameResponse(const Response& now, const std::string& earlier) {
  Response then, ours = now;
  if (!then.ParseFromString(earlier)) return false;
  for (Response* response : {&then, &ours}) {
    if constexpr (requires { response->clear_recipe(); }) response->clear_recipe();
    if constexpr (requires { response->mutable_attr()->clear_lease(); }) response->mutable_attr()->clear_lease();
    if constexpr (requires { response->clear_spacious(); }) response->clear_spacious();
    if constexpr (requires { response->clear_directory(); }) response->clear_directory();
    if constexpr (requires { response->clear_new_directory(); }) response->clear_new_directory();
    if constexpr (requires { response->mutable_attr()->clear_copies(); }) {
      response->mutable_attr()->clear_copies();
      response->mutable_attr()->clear_allocated_bytes();
    }
    if constexpr (requires { response->mutable_replaced()->clear_allocated_bytes(); })
      response->mutable_replaced()->clear_allocated_bytes();
    if constexpr (requires { response->mutable_extents(); }) {
      for (pb::Extent& extent : *response->mutable_extents()) {
        extent.clear_blocks();
        extent.clear_pass();
        extent.clear_write_pass();
        for (pb::Replica& replica : *extent.mutable_replicas()) {
          replica.clear_name();
          replica.clear_address();
          replica.clear_live();
          replica.clear_proof();
        }
      }
    }
  }
  return then.SerializeAsString() == ours.SerializeAsString();
}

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
  Subject subject() const final { return SubjectOf(request_, response_); }
  std::vector<InodeId> named() const final { return NamedIn(request_); }

 protected:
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
  bool SameAs(const std::string& earlier) const override { return SameResponse(this->response_, earlier); }

 private:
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
