// The part of Wire that encrypts.
#include <sys/socket.h>

#include <asio/redirect_error.hpp>
#include <asio/use_awaitable.hpp>

#include "common/rpc/wire.h"

namespace shoal::rpc_internal {
namespace {

constexpr size_t kMaxTlsHello = 8 << 10;  // most bytes that a client may send during the TLS handshake
// The most bytes to encrypt for one send(2). Each send wakes the peer, so large ones are best, but with a slow peer
// this much ciphertext stays in memory. 508 KiB plus the TLS records' overhead fits into a buffer of 512 KiB.
constexpr size_t kSealAtOnce = 508 << 10;
constexpr size_t kSealedPieces = 64;
constexpr int kSealsInARow = 4;
// If at least this many bytes of a payload are still to come, the socket is read with a large buffer.
constexpr size_t kMuch = 64 << 10;

}  // namespace

void Wire::Encrypt(const pb::PeerIdentity& self) {
  tls_ = std::make_unique<Tls>();
  tls_->handshake = std::make_unique<TlsHandshake>(*key_, &self);
}

asio::awaitable<Status> Wire::ShakeHands() {
  Tls& tls = *tls_;
  size_t total = 0;
  for (;;) {
    const std::string_view received = in_.view().substr(in_begin_, in_end_ - in_begin_);
    Result<bool> done = tls.handshake->Take(received);
    total += received.size();
    in_begin_ = in_end_ = 0;
    SendAfterUnsent(tls.handshake->Output());
    if (done && *done) break;
    WriteTls();
    if (!done) co_return Fail(done.error());
    if (side_ == Side::kServer && total > kMaxTlsHello)
      co_return Fail(ErrorCode::kTooLarge, "the other end's hello is too long");
    asio::error_code error;
    in_end_ = co_await socket_.async_read_some(asio::buffer(in_.mutable_data(), in_.size()),
                                               asio::redirect_error(asio::use_awaitable, error));
    if (error) co_return Fail(EndOf(error));
    progress_in_ = std::chrono::steady_clock::now();
  }
  Tell([peer = tls.handshake->peer(), binding = tls.handshake->binding()](Listener& listener) {
    listener.Secured(peer, binding);
  });
  CO_TRY_ASSIGN(tls.stream, tls.handshake->Finish());
  tls.handshake.reset();
  WriteTls();  // on a client, this also sends the queued HELLO
  co_return Status{};
}

asio::awaitable<size_t> Wire::ReceiveTls(uint8_t* to, size_t size, asio::error_code& error) {
  TlsStream& reader = *tls_->stream;
  for (;;) {
    Result<size_t> opened = reader.Read(to, size);
    if (!opened) {
      tls_->problem = opened.error().message;
      error = asio::error::connection_aborted;
      co_return 0;
    }
    if (*opened > 0) co_return *opened;
    if (reader.ended()) {
      error = asio::error::eof;
      co_return 0;
    }
    WatchSoon();
    const std::span<uint8_t> room = reader.Room(large_ && size >= kMuch);
    const size_t n = co_await socket_.async_read_some(asio::buffer(room.data(), room.size()),
                                                      asio::redirect_error(asio::use_awaitable, error));
    if (error) co_return 0;
    reader.Received(n);
    progress_in_ = std::chrono::steady_clock::now();
  }
}

void Wire::WriteTls() {
  Tls& tls = *tls_;
  for (int seals = 0; !ended_;) {
    if (tls.sent == tls.sealed.size()) {
      tls.sealed = Buffer();
      tls.sent = 0;
      if (!tls.stream || out_.empty()) return;
      // If encryption is slower than the network, the socket never fills, and writing would starve reading. So return
      // to the event loop after a few batches.
      if (++seals > kSealsInARow) return WriteWhenWritable();
      if (Status sealed = Seal(); !sealed) return End(sealed.error());
    }
    // If more frames are queued, let the kernel fill the packet with them (send(2), MSG_MORE).
    const int more = tls.stream && !out_.empty() ? MSG_MORE : 0;
    const ssize_t n = send(socket_.native_handle(), tls.sealed.data() + tls.sent, tls.sealed.size() - tls.sent,
                           MSG_DONTWAIT | MSG_NOSIGNAL | more);
    if (n >= 0) {
      tls.sent += static_cast<size_t>(n);
      sealed_unsent_ = tls.sealed.size() - tls.sent;
      progress_out_ = std::chrono::steady_clock::now();
    } else if (errno == EAGAIN) {
      return WriteWhenWritable();
    } else if (errno != EINTR) {
      return End(ErrnoError(errno, "cannot send"));
    }
  }
}

// Encrypts up to kSealAtOnce bytes of the queued frames into tls_->sealed.
Status Wire::Seal() {
  std::array<std::span<const uint8_t>, kSealedPieces> pieces;
  size_t count = 0, total = 0, skip = out_offset_;
  const auto has_room = [&] { return count < pieces.size() && total < kSealAtOnce; };
  const auto add = [&](const Buffer& part) {
    const size_t from = std::min(skip, part.size());
    skip -= from;
    if (from == part.size() || !has_room()) return;
    pieces[count] = part.bytes().subspan(from, std::min(part.size() - from, kSealAtOnce - total));
    total += pieces[count++].size();
  };
  for (auto frame = out_.begin(); frame != out_.end() && has_room(); ++frame) {
    add(frame->head);
    for (const Buffer& part : frame->payload) add(part);
  }
  TRY(tls_->stream->Write(std::span(pieces).first(count)));
  tls_->sealed = tls_->stream->TakeOutput();
  sealed_unsent_ = tls_->sealed.size();
  DropSent(total);
  return {};
}

void Wire::SendAfterUnsent(std::string_view bytes) {
  if (bytes.empty()) return;
  Tls& tls = *tls_;
  std::string all(tls.sealed.view().substr(tls.sent));
  tls.sealed = Buffer::CopyOf(all.append(bytes));
  tls.sent = 0;
}

// Sends the last TLS record, without blocking: close_notify, or after an error the alert that says what went wrong (RFC
// 8446, section 6).
void Wire::SayGoodbye() {
  if (!tls_->stream) return;
  tls_->stream->End();
  SendAfterUnsent(tls_->stream->TakeOutput().view());
  const std::span<const uint8_t> last = tls_->sealed.bytes().subspan(tls_->sent);
  const ssize_t sent = send(socket_.native_handle(), last.data(), last.size(), MSG_DONTWAIT | MSG_NOSIGNAL);
  if (tls_->problem.empty() || sent == std::ssize(last)) return;
  // The error alert could not be sent, so reset the connection. To the peer, a normal close would look as if this
  // process had exited.
  asio::error_code ignored;
  socket_.set_option(asio::socket_base::linger(true, 0), ignored);
  socket_.close(ignored);
}

}  // namespace shoal::rpc_internal
