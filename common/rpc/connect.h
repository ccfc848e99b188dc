// Connecting: opens a TCP connection to a server, at whichever of its addresses accepts first.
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

// Returns the ErrorReason that corresponds to a socket error, or kNone if none does.
ErrorReason ReasonOf(const asio::error_code& error);

// Connects to a server that may have several host names and IP addresses. Each IP address is tried with its own
// timeout. The next try begins when the previous one fails, or has not answered within 250 ms (as in RFC 8305). If the
// peer turns out to be the wrong server, call Next again to go on with the other addresses.
//
// Literal IP addresses are tried without waiting for name lookups. If the name service is slow or fails, the addresses
// that it last returned are tried.
//
// Owned by a Channel's coroutine, and used on that coroutine's event loop.
class Connecting : public std::enable_shared_from_this<Connecting> {
 public:
  Connecting(EventLoop& loop, std::vector<Address> addresses, ClusterKey::Route route = {});

  // Starts the lookups of the host names. Must be called once, before Next.
  void Start();
  // Waits until a connection is established; Take then returns its socket. Fails with kUnavailable when no address is
  // left to try. The error's message says why each address failed, and its reason is the most informative of those
  // failures.
  Task<Status> Next();
  asio::ip::tcp::socket Take();
  // Aborts all lookups and connection attempts, and closes the sockets that Take has not returned.
  void Cancel();

 private:
  struct Try;
  // Why connecting to one IP address, or resolving one host name, failed.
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
  size_t names_ = 0;  // number of host names still being resolved
  std::unique_ptr<EventLoop::Timer> names_slow_, names_limit_, next_timer_;
  std::vector<asio::ip::tcp::endpoint> endpoints_;  // in the order in which they are tried
  size_t begun_ = 0;                                // how many of endpoints_ have been tried
  SteadyTime next_begins_{};
  std::list<std::shared_ptr<Try>> running_;
  std::vector<asio::ip::tcp::socket> connected_;
  std::vector<Failure> failures_;
  bool wanted_ = false;
  bool cancelled_ = false;
  WaitList changed_;
};

}  // namespace shoal::rpc_internal
