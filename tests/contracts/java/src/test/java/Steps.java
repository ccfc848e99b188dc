import static java.nio.file.LinkOption.NOFOLLOW_LINKS;
import static java.nio.file.StandardCopyOption.ATOMIC_MOVE;
import static java.nio.file.StandardCopyOption.COPY_ATTRIBUTES;
import static java.nio.file.StandardCopyOption.REPLACE_EXISTING;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.channels.Channels;
import java.nio.channels.FileChannel;
import java.nio.channels.FileLock;
import java.nio.file.CopyOption;
import java.nio.file.FileVisitOption;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.OpenOption;
import java.nio.file.StandardOpenOption;
import java.nio.file.attribute.FileTime;
import java.nio.file.attribute.PosixFileAttributes;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Random;
import java.util.function.BiFunction;
import java.util.function.Supplier;
import java.util.stream.IntStream;

/**
 * Generates one sequence of random file system calls. It uses only four file names, so that the calls often hit the
 * same files. The names are percent-encoded, as in a URI.
 */
final class Steps {
    private static final List<String> ODD = List.of("a", ".a", "..a", "a.", "...", "b%5B1%5D", "b1", "*", "%20", "a%20b", "-r",
            "new%0Aline", "back%5Cslash", "%2541", "a:b", "caf%E9", "%FF%FE", "%C3%A9", "e%CC%81", "%F0%9F%90%9F",
            "%E9%AD%9A".repeat(85), "x".repeat(256));

    private final Random random;
    private final List<String> names;
    private final List<String> used = new ArrayList<>();
    // If true, paths may contain "..". If false, symbolic links may point to "." or to the test's top directory. Both
    // together could lead out of that directory.
    private final boolean upwards;

    /** One call, with its description in `what`. For a move, `replaced` is the target's name; otherwise it is null. */
    record Step(String what, Side.Call call, String replaced) {
        Step(String what, Side.Call call) {
            this(what, call, null);
        }
    }

    private interface FileCall {
        Object on(FileChannel file) throws IOException;
    }

    Steps(long seed) {
        // Scramble the seed, since Random gives similar first values for consecutive seeds.
        random = new Random(new java.util.SplittableRandom(seed).nextLong());
        // Use four consecutive names, since neighbours in ODD are easily confused.
        int first = random.nextInt(ODD.size());
        names = IntStream.range(first, first + 4).mapToObj(i -> ODD.get(i % ODD.size())).toList();
        upwards = random.nextBoolean();
    }

    private <T> T pick(List<T> all) {
        return all.get(random.nextInt(all.size()));
    }

    /** Returns up to `most` random elements of `all`, possibly with repeats. */
    private <T> List<T> some(int most, List<? extends T> all) {
        List<T> chosen = new ArrayList<>();
        for (int left = random.nextInt(most + 1); left > 0; left--) {
            chosen.add(pick(all));
        }
        return chosen;
    }

    private String name() {
        String name = pick(names);
        if (!used.isEmpty() && random.nextInt(4) > 0) {
            String old = pick(used);
            if (random.nextInt(3) > 0 || old.split("/").length > 3) {
                return random.nextInt(20) > 0 ? old : old + pick(List.of("/.", "/"));
            }
            name = old + pick(List.of("/", "/", "/", "/./", upwards ? "/../" : "//")) + name;
        }
        used.add(name);
        return name;
    }

    private byte[] data() {
        byte[] data = new byte[pick(List.of(0, 1, 10, 10, 100, 5000, 70_000))];
        random.nextBytes(data);
        return data;
    }

    Step next() {
        int kind = random.nextInt(10);
        return kind < 4 ? change() : kind < 6 ? look() : kind < 7 ? open() : onFile();
    }

    private Step change() {
        String a = name();
        String b = name();
        String target = pick(List.of(b, b, "/" + b, upwards ? b : ".", upwards ? b : "/"));
        byte[] data = data();
        CopyOption[] copy = some(3, List.<CopyOption>of(REPLACE_EXISTING, REPLACE_EXISTING, COPY_ATTRIBUTES, NOFOLLOW_LINKS))
                .toArray(CopyOption[]::new);
        CopyOption[] move = some(2, List.<CopyOption>of(REPLACE_EXISTING, REPLACE_EXISTING, ATOMIC_MOVE, NOFOLLOW_LINKS))
                .toArray(CopyOption[]::new);
        int mode = pick(List.of(0700, 0777, 01751));
        FileTime time = FileTime.fromMillis(random.nextInt(1_000_000_000) * 1001L);
        Step write = new Step("write " + data.length, s -> Files.write(s.path(a), data));
        Step step = pick(List.of(write, write,
                new Step("createFile", s -> Files.createFile(s.path(a))),
                new Step("createDirectory", s -> Files.createDirectory(s.path(a))),
                new Step("createDirectories", s -> Files.createDirectories(s.path(a))),
                new Step("createLink", s -> Files.createLink(s.path(a), s.path(b))),
                new Step("createSymbolicLink to " + target, s -> Files.createSymbolicLink(s.path(a), s.target(target))),
                new Step("deleteIfExists", s -> Files.deleteIfExists(s.path(a))),
                new Step("copy " + Arrays.toString(copy), s -> Files.copy(s.path(a), s.path(b), copy)),
                new Step("move " + Arrays.toString(move), s -> Files.move(s.path(a), s.path(b), move), b),
                pick(List.of(new Step("mode " + mode, s -> Files.setAttribute(s.path(a), "unix:mode", mode)),
                        new Step("setLastModifiedTime", s -> Files.setLastModifiedTime(s.path(a), time)),
                        new Step("set user:x", s -> s.attributes(a).write("x", ByteBuffer.wrap(data, 0, data.length % 99)))))));
        return new Step(step.what() + " " + a + " (" + b + ")", step.call(), step.replaced());
    }

    private Step look() {
        String a = name();
        String b = name();
        LinkOption[] how = some(2, List.of(NOFOLLOW_LINKS)).toArray(LinkOption[]::new);
        Step step = pick(List.of(
                new Step("readAllBytes", s -> Files.readAllBytes(s.path(a))),
                new Step("readAttributes", s -> Files.readAttributes(s.path(a), PosixFileAttributes.class, how)),
                new Step("exists", s -> List.of(Files.exists(s.path(a), how), Files.isDirectory(s.path(a), how),
                        Files.isRegularFile(s.path(a), how), Files.isWritable(s.path(a)), Files.isExecutable(s.path(a)))),
                new Step("list", s -> Files.list(s.path(a))),
                new Step("walk", s -> Files.walk(s.path(a), 3, FileVisitOption.FOLLOW_LINKS)),
                new Step("readSymbolicLink", s -> Files.readSymbolicLink(s.path(a))),
                new Step("toRealPath", s -> s.path(a).toRealPath(how)),
                new Step("isSameFile", s -> Files.isSameFile(s.path(a), s.path(b))),
                new Step("user attributes", s -> s.attributes(a, how).list())));
        return new Step(step.what() + " " + a + " (" + b + ") " + Arrays.toString(how), step.call());
    }

    private Step open() {
        int slot = random.nextInt(3);
        String name = name();
        List<OpenOption> all = new ArrayList<>(List.of(StandardOpenOption.values()));
        all.add(NOFOLLOW_LINKS);
        List<OpenOption> options = some(2, all);
        options.addAll(some(5, List.of(StandardOpenOption.READ, StandardOpenOption.WRITE, StandardOpenOption.CREATE)));
        if (options.contains(StandardOpenOption.CREATE_NEW)) {
            // Without WRITE, the JDK's default provider would follow a link in spite of NOFOLLOW_LINKS.
            options.add(StandardOpenOption.WRITE);
        }
        return new Step("file " + slot + ": open " + name + " " + options, s -> {
            boolean directory = Files.isDirectory(s.path(name));
            FileChannel file = FileChannel.open(s.path(name), options.toArray(OpenOption[]::new));
            if (directory) {
                try (file) {
                    file.force(true);
                    return "a directory";
                }
            }
            if (s.files[slot] != null) {
                s.files[slot].close();
            }
            s.files[slot] = file;
            return file;
        });
    }

    private Step onFile() {
        int slot = random.nextInt(3);
        boolean ends = random.nextInt(3) == 0;
        byte[] data = data();
        long at = pick(List.of(-1L, 0L, 0L, 1L, 7L, 4096L, 65_535L, (1L << 20) + 3));
        boolean flag = random.nextBoolean();
        Supplier<ByteBuffer> room = () -> flag ? ByteBuffer.allocateDirect(data.length) : ByteBuffer.allocate(data.length);
        Supplier<ByteBuffer> bytes = () -> room.get().put(data).flip();
        BiFunction<String, FileCall, Step> step = (what, call) -> new Step(
                "file " + slot + ": " + what + " (" + data.length + " bytes, at " + at + ", ends " + ends + ")",
                s -> s.files[slot] == null ? "" : List.of(call.on(s.files[slot]), s.files[slot].position(), s.files[slot].size()));
        return pick(List.of(
                step.apply("write", f -> f.write(bytes.get())),
                step.apply("write at", f -> f.write(bytes.get(), at)),
                step.apply("write two", f -> f.write(new ByteBuffer[] {bytes.get(), bytes.get().asReadOnlyBuffer()})),
                step.apply("read", f -> read(room.get(), f::read)),
                step.apply("read at", f -> read(room.get(), to -> f.read(to, at))),
                step.apply("read two", f -> read(room.get(), to -> f.read(new ByteBuffer[] {room.get(), to}))),
                step.apply("transferTo", f -> {
                    ByteArrayOutputStream to = new ByteArrayOutputStream();
                    return List.of(f.transferTo(at, data.length, Channels.newChannel(to)), to.toByteArray());
                }),
                step.apply("transferFrom", f -> f.transferFrom(Channels.newChannel(new ByteArrayInputStream(data)),
                        Math.min(at, f.size()), 9000)), // JDK versions differ for a position beyond the end
                step.apply("position", f -> f.position(at)),
                step.apply("truncate", f -> f.truncate(at)),
                step.apply("lock", f -> {
                    FileLock lock = f.tryLock(at, data.length + 1, flag);
                    if (ends) {
                        lock.release();
                    }
                    return lock.isValid();
                }),
                step.apply("force or close", f -> {
                    if (ends) {
                        f.close();
                    }
                    f.force(flag);
                    return "";
                })));
    }

    private interface Reader {
        long read(ByteBuffer to) throws IOException;
    }

    private static List<Object> read(ByteBuffer to, Reader reader) throws IOException {
        return List.of(reader.read(to), to);
    }
}
