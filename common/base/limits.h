// Limits and sizes that more than one part relies on, with their units.
#pragma once

#include <cstddef>
#include <cstdint>

#include "common/base/event_loop.h"

namespace shoal {

inline constexpr uint64_t kChunkSize = 64ull << 20;   // bytes of a file in one chunk
inline constexpr uint32_t kBlockSize = 4096;          // bytes under one checksum
inline constexpr uint64_t kMaxFileSize = 1ull << 52;  // bytes (4 PiB)
inline constexpr size_t kMaxName = 255;               // bytes of one path component
inline constexpr size_t kMaxSymlink = 4095;           // bytes of a symlink's target
inline constexpr size_t kMaxXattrName = 255;          // bytes
inline constexpr size_t kMaxXattrValue = 64 << 10;    // bytes
inline constexpr size_t kMaxXattrList = 64 << 10;     // bytes of all names of an inode
// What clients get of an inode's extended attributes and ACLs along with its attributes:
inline constexpr size_t kCachedXattrBytes = 2 << 10;  // of names and values
inline constexpr int kCachedXattrs = 16;              // names
inline constexpr uint32_t kMaxLinks = 65000;          // hard links of a file
inline constexpr size_t kMaxMessage = 4 << 20;        // bytes of the protobuf part of a frame
inline constexpr size_t kMaxPayload = 4 << 20;        // bytes of the raw part of a frame
inline constexpr size_t kMaxIo = 1 << 20;             // bytes that one chunk read or write carries at most
inline constexpr size_t kSmallFileBytes = 64 << 10;   // of a file whose bytes cost less than the request for them
inline constexpr size_t kWholeFileBytes = 1 << 20;    // of a file that is fetched whole before it is read
inline constexpr uint32_t kLocatedAtOnce = 256;       // entries of a listing that come with their locations

inline constexpr size_t kMaxParked = 65536;  // requests of one connection that wait for locks (Connection::Park)
inline constexpr size_t kMaxInDoubt = 1000;  // replicas of one disk that SyncReplicasResponse.in_doubt names

inline constexpr uint64_t kNoLimit = UINT64_MAX;  // of a quota
inline constexpr size_t kMaxSnapshots = 4096;     // of one directory

inline constexpr uint32_t kUnknownUser = UINT32_MAX;  // (uid_t)-1, which no user has

inline constexpr Duration kHeartbeatInterval = 1s;
inline constexpr Duration kServerLease = 5s;           // a chunkserver serves this long after its last heartbeat
inline constexpr Duration kServerLeaseMargin = 500ms;  // what the metaserver waits beyond
inline constexpr Duration kSessionTimeout = 30s;
inline constexpr Duration kNamesTerm = 1s;  // a silent client keeps others so long from names that it may have changed
inline constexpr Duration kLockDelegationTerm =
    1s;  // so long after it has asked for that a client may keep a file's locks
// So long after it has sent a request that was answered a client trusts its caches; with standby metaservers briefly.
inline constexpr Duration UsualTrust(Duration session_timeout) { return session_timeout * 5 / 6; }
inline constexpr Duration kBriefTrust = 3s;
inline constexpr Duration kMountTimeout = 300s;  // how long a mount waits for an absent metaserver

inline constexpr uint16_t kMetaPort = 7600;
inline constexpr uint16_t kChunkPort = 7610;

// So much of OpenSessionRequest.client_uuid never changes.
inline constexpr size_t kAuthorBytes = 16;

}  // namespace shoal
