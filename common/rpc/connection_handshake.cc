// The part of ConnectionImpl in which both ends prove that they have the key: when the connection starts, and again
// when the cluster changes its key.
#include "common/base/fault_point.h"
#include "common/base/log.h"
#include "common/base/version.h"
#include "common/os/host_name.h"
#include "common/os/process_user.h"
#include "common/rpc/auth.h"
#include "common/rpc/client_key.h"
#include "common/rpc/connection.h"
#include "common/rpc/wire_version.h"

namespace shoal::rpc_internal {
namespace {

// Every kKeyTick, a client checks whether its key file has changed, and if so proves to the server that it has the new
// key. The server closes a connection whose key has been invalid for longer than kKeyTimeout.
constexpr Duration kKeyTick = 1s, kKeyTimeout = 3s;

WireEnd OwnEnd(const RpcContext& context) { return {context.role, context.name, "", Version(), context.wire_version}; }

}  // namespace

void ConnectionImpl::Secured(KnownPeer peer, std::string binding) {
  encrypted_ = true;
  known_ = std::move(peer);
  server_nonce_ = std::move(binding);  // unique to this TLS session, so a later proof of a new key can't be replayed
}

Error ConnectionImpl::HandshakeError(const Error& error) const {
  if (side_ == Side::kServer) return error;
  if (error.code == ErrorCode::kAuthFailed) return {error.code, OtherKey()};
  if (error.code == ErrorCode::kBadMessage)
    return {
        error.code,
        "what answers at " + peer_ + " is no server of Shoal: check the address and the port (" + error.message + ")",
        ErrorReason::kNotShoal};
  return {error.code, "the server at " + peer_ + " did not begin an encrypted connection: " + error.message,
          error.reason};
}

// Checks that the peer may connect: with encryption unless its network is exempt, and in the role that its HELLO
// claims. Anyone can claim anything in a HELLO, so the role is compared with the one in the peer's key.
Status ConnectionImpl::CheckPeer(const pb::HelloRequest& hello) {
  if (!encrypted_ && !key_->plain.Allow(local_host_, peer_host_)) {
    return Fail(ErrorCode::kNotPermitted, "connections from " + peer_host_ +
                                              " must be encrypted: upgrade Shoal there, or name the network in the key "
                                              "files of both machines (plain = SUBNET) if it is private already");
  }
  if (!encrypted_) {
    TRY_ASSIGN(known_, FindPeer(hello.identity(), hello.key()));
    if (hello.identity().empty()) return {};
  }
  if (hello.role() != known_.identity.role())
    return Fail(ErrorCode::kAuthFailed, "the other end is not what its key was made for");
  if (encrypted_ && hello.instance() == context_.instance)
    return Fail(ErrorCode::kAuthFailed, "somebody has sent this server its own connection back");
  return {};
}

Task<Status> ConnectionImpl::Handshake() {
  auto self = std::static_pointer_cast<ConnectionImpl>(shared_from_this());
  pb::HelloRequest hello;
  hello.set_role(context_.role);
  hello.set_name(context_.name);
  hello.set_cluster_uuid(context_.cluster());
  hello.set_protocol(context_.wire_version);
  hello.set_release(Version());
  hello.set_instance(context_.instance);
  hello.set_serves_at(context_.serves_at);
  hello.set_user(ProcessUser());
  hello.set_host(HostName());
  hello.set_test_hooks(TestHooks());
  client_nonce_ = MakeNonce();
  hello.set_nonce(client_nonce_);
  if (!encrypted_) {
    hello.set_identity(key_->identity);
    if (key_->identity.empty()) hello.set_key(KeyId(key_->bytes));
  }
  auto greeted = co_await CallTyped<pb::HelloResponse>(self, pb::HELLO, hello, {}, handshake_time_);
  if (!greeted) {
    Error error = std::move(greeted).error();
    if (error.code == ErrorCode::kAuthFailed && !encrypted_ && !key_->identity.empty())
      error.message = OtherKey() + " (" + error.message + ")";
    co_return Fail(std::move(error));
  }
  const pb::HelloResponse& answer = greeted->message;
  if (!encrypted_) server_nonce_ = answer.nonce();
  if (!encrypted_ &&
      !SameProof(ServerProof(key_->bytes, client_nonce_, server_nonce_, context_.role), answer.proof())) {
    Error error{ErrorCode::kAuthFailed, OtherKey()};
    Shut(error, false);
    co_return Fail(error);
  }
  peer_name_ = answer.name();
  peer_cluster_ = answer.cluster_uuid();
  CO_TRY(CompareClusters());  // this end may have learned its own cluster's id since it sent HELLO
  peer_role_ = answer.role();
  peer_has_standbys_ = answer.standbys();
  peer_advertised_.assign(answer.advertised().begin(), answer.advertised().end());
  peer_ += " (" + peer_name_ + ")";
  if (!encrypted_) {
    pb::ProveRequest prove;
    prove.set_proof(ClientProof(key_->bytes, client_nonce_, server_nonce_, context_.role));
    auto proved = co_await CallTyped<pb::ProveResponse>(self, pb::PROVE, prove, {}, handshake_time_);
    if (!proved) co_return Fail(std::move(proved).error());
  }
  // Compared last, so that the server has had its turn to refuse, and can tell its operator. Servers of wire version 1
  // refuse nobody.
  CO_TRY(CompareWireVersions(OwnEnd(context_),
                             {peer_role_, peer_name_, peer_host_, answer.release().substr(0, 100), answer.protocol()}));
  state_ = State::kReady;
  if (wire_) wire_->Trust();
  handshake_timer_.reset();
  if (!closed() && !context_.key.file.empty()) watch_timer_ = loop_.RunAfter(kKeyTick, [this] { WatchKey(); });
  co_return Status{};
}

void ConnectionImpl::ServeHandshake(Request request) {
  if (request.method() == pb::HELLO && state_ == State::kHello) {
    pb::HelloResponse response;
    Status status = ServeHello(request, response);
    if (status && encrypted_) status = Admit();
    if (!status) {
      request.AnswerError(status.error());
      Flush();
      return Shut(status.error(), false);
    }
    if (!encrypted_) {
      state_ = State::kProve;
      return request.Answer(response);
    }
    request.Answer(response);
    return Ready();  // no PROVE is needed: the TLS handshake has already proved the peer's key
  }
  if (request.method() == pb::PROVE && state_ == State::kProve) {
    Status status = ServeProve(request);
    if (status) status = Admit();
    if (!status) {
      request.AnswerError(status.error());
      Flush();
      return Shut(status.error(), false);
    }
    pb::ProveResponse response;
    response.set_cluster_uuid(context_.cluster());
    request.Answer(response);
    return Ready();
  }
  Error error{ErrorCode::kAuthFailed, "a request arrived before the cluster key was proved"};
  request.AnswerError(error);
  Flush();
  Shut(error, false);
}

void ConnectionImpl::Ready() {
  peer_ += " (" + peer_name_ + ")";
  NoteSuperseded();
  state_ = State::kReady;
  if (wire_) wire_->Trust();
  handshake_timer_.reset();
  CheckPeerKey();  // the cluster's key may have changed during the handshake
  if (auto ready = std::exchange(ready_, nullptr)) ready(shared_from_this());
}

Status ConnectionImpl::ServeHello(const Request& request, pb::HelloResponse& response) {
  pb::HelloRequest hello;
  TRY(request.Parse(hello));
  TRY(CheckPeer(hello));
  if (hello.nonce().size() != kNonceSize) return Fail(ErrorCode::kAuthFailed, "the nonce has the wrong size");
  peer_role_ = hello.role();
  // Over TLS, take the peer's name from its key, which is authenticated. But many programs may share a client key (one
  // with `rights`), so for those, and without TLS, use the name in the HELLO.
  peer_name_ = encrypted_ && !rights() ? known_.identity.name() : hello.name().substr(0, 200);
  peer_cluster_ = hello.cluster_uuid().substr(0, 200);
  peer_instance_ = hello.instance();
  peer_serves_at_ = hello.serves_at();
  hello_.set_protocol(hello.protocol());
  hello_.set_release(hello.release().substr(0, 100));
  hello_.set_user(hello.user().substr(0, 100));
  hello_.set_host(hello.host().substr(0, 100));
  hello_.set_test_hooks(hello.test_hooks().substr(0, 200));
  // If the peer belongs to another cluster but may have our key, finish the handshake before refusing it, so that the
  // `admit` callback learns of the peer. Leave our role out of the response to such a peer. Otherwise it might take us
  // for its metaserver, and adopt our incarnation number (the count of restores of the metadata).
  if (Status same = CompareClusters(); same) {
    response.set_role(context_.role);
    response.set_cluster_uuid(context_.cluster());
  } else if (!context_.admit ||
             (!encrypted_ && hello.identity().empty() && hello.key() != 0 && hello.key() != known_.key)) {
    return same;
  }
  response.set_name(context_.name);
  response.set_protocol(context_.wire_version);
  response.set_release(Version());
  response.set_standbys(context_.standbys.load(std::memory_order_relaxed));
  for (const std::string& host : context_.advertised) response.add_advertised(host);
  client_nonce_ = hello.nonce();
  if (encrypted_) return {};
  server_nonce_ = MakeNonce();
  response.set_nonce(server_nonce_);
  response.set_proof(ServerProof(known_.secret, client_nonce_, server_nonce_, peer_role_));
  return {};
}

Status ConnectionImpl::ServeProve(const Request& request) {
  pb::ProveRequest prove;
  TRY(request.Parse(prove));
  if (!SameProof(prove.proof(), ClientProof(known_.secret, client_nonce_, server_nonce_, peer_role_))) {
    return Fail(ErrorCode::kAuthFailed, "the other end has a different cluster key");
  }
  return {};
}

// Decides on a peer that has proved its key. Only such a peer may get its name into `shoal health`.
Status ConnectionImpl::Admit() {
  Status wire =
      CompareWireVersions({peer_role_, peer_name_, peer_host_, hello_.release(), hello_.protocol()}, OwnEnd(context_));
  if (context_.admit) {
    TRY(context_.admit({peer_role_, peer_name_, peer_host_, peer_cluster_, peer_instance_, rights() != nullptr,
                        peer_serves_at_, wire}));
  }
  TRY(CompareClusters());
  // A client that knows its cluster has been connected before. It would retry kNotSupported while its programs hang.
  if (!wire && context_.role == pb::ROLE_METASERVER && peer_role_ == pb::ROLE_CLIENT && !peer_cluster_.empty())
    wire.error().code = ErrorCode::kAccessDenied;
  return wire;
}

Status ConnectionImpl::CompareClusters() {
  if (peer_cluster_.empty()) return {};
  const std::string own = context_.cluster();
  compares_later_ = own.empty();
  if (own.empty() || own == peer_cluster_) return {};
  return Fail(ErrorCode::kWrongCluster,
              peer_name_ + " belongs to cluster " + peer_cluster_ + ", but " + context_.name + " to " + own);
}

// Returns the error message that the connecting side reports when the server does not accept its key.
std::string ConnectionImpl::OtherKey() const {
  if (key_->identity.empty())
    return "the server at " + peer_ + " has a different cluster key, so it belongs to another cluster";
  return "the server at " + peer_ +
         " does not take this client key: it is another cluster's, or was made from a key that its cluster has "
         "replaced since. Ask its administrator for a new one (shoal key client)";
}

// Returns the secret and the identity that the peer must prove: those of the client key `identity`, or, if that is
// empty, the cluster key with the id `key`.
Result<KnownPeer> ConnectionImpl::FindPeer(const std::string& identity, uint64_t key) const {
  const std::shared_ptr<const ClusterKey> now = context_.current_key();
  if (!identity.empty()) return OpenPeer(*now, identity);
  KnownPeer peer;
  peer.secret = SecretFor(*now, key);
  peer.key = KeyId(peer.secret);
  return peer;
}

// Returns the proof that this end has the new key `secret`. The proof covers this connection's nonces, so a man in the
// middle who has the old key can't reuse it on another connection.
std::string ConnectionImpl::NewKeyProof(const ClusterKey::Secret& secret) const {
  const std::string kind = encrypted_ ? "shoal new key, encrypted" : "shoal new key, plain";
  const auto hash = KeyedHash(secret, kind + server_nonce_ + client_nonce_);
  return {hash.begin(), hash.end()};
}

// Runs on the client every kKeyTick. If the key has changed, proves the new key to the server. The answer is ignored:
// if the server rejects the proof, it closes the connection later, and the client reconnects.
void ConnectionImpl::WatchKey() {
  context_.RefreshKey();
  std::shared_ptr<const ClusterKey> now = context_.current_key();
  if (now->bytes != key_->bytes) {
    pb::ProveRequest prove;
    prove.set_proof(NewKeyProof(now->bytes));
    prove.set_identity(now->identity);
    prove.set_key(KeyId(now->bytes));
    Call(pb::PROVE, prove, {}, kHandshakeTimeout);
  }
  key_ = std::move(now);
  watch_timer_ = loop_.RunAfter(kKeyTick, [this] { WatchKey(); });
}

Status ConnectionImpl::TakeNewKey(const Request& request) {
  pb::ProveRequest prove;
  TRY(request.Parse(prove));
  TRY_ASSIGN(const KnownPeer peer, FindPeer(prove.identity(), prove.key()));
  // The new key must give the peer exactly the same rights as its old key.
  const bool same = peer.identity.has_rights() == known_.identity.has_rights() &&
                    peer.identity.rights().SerializeAsString() == known_.identity.rights().SerializeAsString();
  if (!same || !SameProof(prove.proof(), NewKeyProof(peer.secret)))
    return Fail(ErrorCode::kAuthFailed, "this is not the key that the connection goes on with");
  known_.secret = peer.secret;
  known_.key = peer.key;
  key_dropped_.reset();
  return {};
}

void ConnectionImpl::CheckPeerKey() {
  if (closed() || !proved()) return;
  if (IsKeyDropped())
    return Shut(Error{ErrorCode::kUnavailable, "the cluster has replaced the key that the other end has shown"}, false);
  if (key_dropped_) watch_timer_ = loop_.RunAfter(kKeyTick, [this] { CheckPeerKey(); });
}

bool ConnectionImpl::IsKeyDropped() {
  context_.RefreshKey();
  std::shared_ptr<const ClusterKey> now = context_.current_key();
  const SteadyTime time = std::chrono::steady_clock::now();
  if (now != key_) {
    key_ = std::move(now);
    const std::vector<uint64_t> ids = KeyIds(*key_);
    const bool counts = std::ranges::find(ids, known_.key) != ids.end();
    key_dropped_ = counts ? std::nullopt : std::optional(key_dropped_.value_or(time));
  }
  return key_dropped_ && time - *key_dropped_ > kKeyTimeout;
}

// On a metaserver, logs an error if the peer has seen a newer incarnation of the metadata (the number rises with each
// restore from a backup). This tells the operator that this metaserver has been replaced by a restored one.
void ConnectionImpl::NoteSuperseded() const {
  if (context_.role != pb::ROLE_METASERVER || peer_incarnation_ <= context_.incarnation.load()) return;
  if (context_.incarnation.load() == 0) return;  // a standby that is still joining has no incarnation yet
  static std::atomic<uint32_t> said{0};
  if (said.exchange(peer_incarnation_) == peer_incarnation_) return;
  LogError(
      "{} knows incarnation {} of the metadata, but this metaserver has the older incarnation {}: it was replaced or restored elsewhere. {}: systemctl disable --now shoal-metaserver",
      peer_, peer_incarnation_, context_.incarnation.load(),
      peer_role_ == pb::ROLE_METASERVER ? "Turn this one off" : "Only if that restore was no drill, turn this one off");
}

}  // namespace shoal::rpc_internal
