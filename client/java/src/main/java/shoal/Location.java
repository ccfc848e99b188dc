package shoal;

import java.util.ArrayList;
import java.util.List;

/**
 * The servers that store a range of a file, for scheduling work near its data. Absent servers are left out, and a
 * hole has no servers.
 *
 * @param hosts names of the machines
 * @param addresses HOST:PORT of the same servers
 * @param racks the racks of the same servers; "" where none is known
 */
public record Location(long offset, long size, List<String> hosts, List<String> addresses, List<String> racks) {
    /** Parses one element of the array that {@link Native#locate} returns. */
    static Location parse(byte[] lines) {
        String[] words = Names.decode(lines).split("\n", -1);
        List<String> hosts = new ArrayList<>();
        List<String> addresses = new ArrayList<>();
        List<String> racks = new ArrayList<>();
        for (int i = 2; i + 2 < words.length; i += 3) {
            hosts.add(words[i]);
            addresses.add(words[i + 1]);
            racks.add(words[i + 2]);
        }
        return new Location(Long.parseLong(words[0]), Long.parseLong(words[1]), hosts, addresses, racks);
    }
}
