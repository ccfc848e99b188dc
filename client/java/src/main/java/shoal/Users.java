package shoal;

import java.nio.file.attribute.GroupPrincipal;
import java.nio.file.attribute.UserPrincipal;
import java.nio.file.attribute.UserPrincipalLookupService;
import java.nio.file.attribute.UserPrincipalNotFoundException;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.IntFunction;

/** Maps between the numeric user and group ids that the servers store and names, using this machine's user database. */
public final class Users extends UserPrincipalLookupService {
    static final Users LOOKUP = new Users();

    private static final int MOST = 10_000;
    private static final Map<Integer, User> USERS = new ConcurrentHashMap<>();
    private static final Map<Integer, Group> GROUPS = new ConcurrentHashMap<>();

    record User(int id, String name) implements UserPrincipal {
        @Override
        public String getName() {
            return name;
        }

        @Override
        public String toString() {
            return name;
        }
    }

    record Group(int id, String name) implements GroupPrincipal {
        @Override
        public String getName() {
            return name;
        }

        @Override
        public String toString() {
            return name;
        }
    }

    private Users() {}

    /** Returns the user with this id. If the id has no name here, the number serves as the name. */
    public static UserPrincipal user(int id) {
        return known(USERS, id, number -> new User(number, name(Native.userName(number), number)));
    }

    public static GroupPrincipal group(int id) {
        return known(GROUPS, id, number -> new Group(number, name(Native.groupName(number), number)));
    }

    public static int userId(String name) throws UserPrincipalNotFoundException {
        return id(name, Native.userId(Names.encode(name)));
    }

    public static int groupId(String name) throws UserPrincipalNotFoundException {
        return id(name, Native.groupId(Names.encode(name)));
    }

    /** Returns the effective user of this process. */
    public static UserPrincipal current() {
        return user(Native.identity(null)[0]);
    }

    /** Returns a user's uid, gid and supplementary groups, in that order. */
    public static int[] identity(String user) throws UserPrincipalNotFoundException {
        int[] ids = Native.identity(Names.encode(user));
        if (ids == null) {
            throw new UserPrincipalNotFoundException(user);
        }
        return ids;
    }

    @Override
    public UserPrincipal lookupPrincipalByName(String name) throws UserPrincipalNotFoundException {
        return user(userId(name));
    }

    @Override
    public GroupPrincipal lookupPrincipalByGroupName(String name) throws UserPrincipalNotFoundException {
        return group(groupId(name));
    }

    private static <T> T known(Map<Integer, T> all, int id, IntFunction<T> look) {
        T found = all.get(id);
        if (found == null) {
            if (all.size() >= MOST) {
                all.clear();
            }
            found = look.apply(id);
            all.put(id, found);
        }
        return found;
    }

    private static String name(byte[] name, int id) {
        return name == null ? Integer.toUnsignedString(id) : Names.decode(name);
    }

    private static int id(String name, long found) throws UserPrincipalNotFoundException {
        if (found >= 0) {
            return (int) found;
        }
        try {
            return Integer.parseUnsignedInt(name);
        } catch (NumberFormatException error) {
            throw new UserPrincipalNotFoundException(name);
        }
    }
}
