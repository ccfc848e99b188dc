// Connecting: a TCP connection to whichever of a server's addresses takes one.
#pragma once

#include <asio/ip/tcp.hpp>
#include <list>
#include <memory>
#include <string>
#include <vector>

#include "common/base/asio_loop.h"
#include "common/rpc/resolver.h"
#include "common/rpc/rpc.h"

namespace shoal::rpc_internal {

// Of an error of a socket.
ErrorReason ReasonOf(const asio::error_code& error);

// One attempt to reach a server. Every address of every name gets a try with a limit of its own; the next one begins
// when one fails, or has not answered within a quarter of a second (as in RFC 8305). If what answers is not the server,
// Next goes on with the others. IP addresses never wait for names, and while the name service is slow or fails,
// its last answer is tried. Owner: a Channel's coroutine; lives on its loop.
class Connecting : public std::enable_shared_from_this<Connecting> {
 public:
  Connecting(EventLoop& loop, std::vector<Address> addresses, ClusterKey::Route route = {});

  // Once, before Next.
  void Start();
  // Ends when a connection was made: Take it. kUnavailable when none is left to try: the message has what became of
  // each address, the reason is the most telling of theirs.
  Task<Status> Next();
  asio::ip::tcp::socket Take();
  // Gives up, and closes what was not taken.
  void Cancel();

 private:
  struct Try;
  // Of one address or name.
  struct Failure {
    std::string where, why;
    ErrorReason reason;
  };
  void LookUp(const Address& address);
  void Add(const IpAddresses& found, uint16_t port);
  void AddLastAddresses();
  void GiveNamesUp();
  void Go();
  void Begin(const asio::ip::tcp::endpoint& to);
  ErrorReason Reason() const;
  bool IsOver() const;

  EventLoop& loop_;
  const std::vector<Address> addresses_;
  const ClusterKey::Route route_;
  std::list<NameLookup> lookups_;
  size_t names_ = 0;  // being looked up
  std::unique_ptr<EventLoop::Timer> names_slow_, names_limit_, next_timer_;
  std::vector<asio::ip::tcp::endpoint> endpoints_;  // in the order in which they are tried
  size_t begun_ = 0;                                // of those
  SteadyTime next_begins_{};
  std::list<std::shared_ptr<Try>> running_;
  std::vector<asio::ip::tcp::socket> connected_;
  std::vector<Failure> failures_;
  bool wanted_ = false;
  bool cancelled_ = false;
  WaitList changed_;
};

}  // namespace shoal::rpc_internal
