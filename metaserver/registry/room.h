// Functions that tell how much free space the chunkservers have for new data, according to their latest reports.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "common/base/ids.h"
#include "common/base/result.h"
#include "metaserver/registry/room_totals.h"
#include "metaserver/registry/server_picker.h"

namespace shoal::meta {

class Chunkservers;

// Returns whether the `gathered` bytes that clients have buffered are sure to fit on at least `min_copies` servers,
// however many copies their files ask for. `rooms` has the free bytes of each server. `unheard` bytes are subtracted
// from each, as a margin for what is written before clients learn that a server is filling up. Pure function.
bool IsRoomSure(std::vector<uint64_t> rooms, uint32_t min_copies, uint64_t gathered, uint64_t unheard);

// Returns the `rooms` argument of IsRoomSure: the bytes that each chunkserver is sure to be able to store, whatever the
// sizes of the files and whatever other servers on the same local file system use. Includes only live, unimpaired
// servers that can all connect to each other.
std::vector<uint64_t> SureRooms(const Chunkservers& chunkservers);

// Return the free space for data with `copies` replicas, and for data that has become cold and may be erasure-coded.
// RoomForCopies also counts as free the space of obsolete replicas that are kept only for a metadata backup.
FreeRoom RoomForCopies(const Chunkservers& chunkservers, uint32_t copies);
FreeRoom RoomForCold(const Chunkservers& chunkservers, PartRules rules, uint32_t copies);

// Returns how many bytes of file data with `copies` replicas must be deleted for a tenth of the space to be free.
// Returns 0 while a server is down and expected back. Space that other programs use on the same disks is left out of
// the total.
uint64_t BytesShortOfTenth(const Chunkservers& chunkservers, uint32_t copies);

// Returns whether the server has a working data directory with free space for writes to its existing replicas. Also
// true if it has not reported its disks yet.
bool TakesWrites(const ServerEntry& entry);

// Returns whether the server may soon have more free space, because it stores replicas that are kept only for a
// metadata backup and are deleted when space is short, or has just deleted some. Returns false if `entry` is null.
bool MayFreeRoom(const ServerEntry* entry);

// Returns whether the server has reported that it can't open files. Returns false if `entry` is null.
bool IsStarved(const ServerEntry* entry);

// Chooses up to `count` servers for new replicas of a chunk that already has replicas on `existing`. Draining or
// impaired servers are chosen only if too few others have room: a draining server can be emptied later, whereas a write
// that is refused now may be lost.
std::vector<ServerId> PlaceNeeded(Chunkservers& chunkservers, const std::vector<ServerId>& existing, size_t count,
                                  std::string_view storage_class = {}, const ServerFilter& allowed = {});

// Returns the error for a chunk that can't be written because only `found` servers have room. kNotEnoughServers tells
// writers to wait for servers that are down, have failed or are unusable for now. kNoSpace means that the cluster is
// full.
Error WhyNoRoom(const Chunkservers& chunkservers, size_t found, uint32_t min_copies);

// Returns whether less than an eighth of the space on the server's working disks is free. Replicas that are kept only
// for metadata backups are then deleted. Returns false if `entry` is null, or the server can't open files.
bool IsShortOfRoom(const ServerEntry* entry);
// Returns whether one of the server's disks has less than 4 GiB free and also less than an eighth of its capacity.
// Deletions and new copies may then be waiting for space. Returns false if `entry` is null.
bool IsNearlyFull(const ServerEntry* entry);

}  // namespace shoal::meta
