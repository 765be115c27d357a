import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.ClientBuilder;
import io.etcd.jetcd.common.exception.ErrorCode;
import io.etcd.jetcd.common.exception.EtcdException;
import io.etcd.jetcd.lease.LeaseKeepAliveResponse;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.grpc.stub.StreamObserver;
import io.vertx.core.Vertx;
import java.io.File;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.time.LocalTime;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/** A service instance that uses jetcd, and leaves all recovery to it. See ../go/fleet/driver.go for the protocol. */
public final class Instance implements StreamObserver<LeaseKeepAliveResponse> {
    // Shared, because each client would otherwise start its own event loops.
    private static final Vertx VERTX = Vertx.vertx();

    private final String name;
    private final Client client;
    private final long lease;
    private boolean isLost;

    public static void main(String[] arguments) {
        try (Scanner input = new Scanner(System.in)) {
            while (input.hasNext()) {
                new Instance(input.next(), input.next(), input.next().split(",")).start(input.next());
            }
        } catch (Exception error) {
            error.printStackTrace();
            System.exit(1);
        }
    }

    static Client connect(String user, String[] endpoints) throws Exception {
        ClientBuilder builder = Client.builder()
            .vertx(VERTX)
            .endpoints(endpoints)
            .authority(URI.create(endpoints[0]).getHost())
            .sslContext(tls -> tls.trustManager(new File(System.getenv("FLEET_CA"))))
            .user(bytes(user))
            .password(bytes("password of " + user));
        if (Boolean.parseBoolean(System.getenv("FLEET_TUNED"))) {
            builder.keepaliveTime(Duration.ofSeconds(10)).keepaliveTimeout(Duration.ofSeconds(5));
        }
        return builder.build();
    }

    private Instance(String name, String user, String[] endpoints) throws Exception {
        this.name = name;
        client = connect(user, endpoints);
        lease = client.getLeaseClient().grant(Long.parseLong(System.getenv("FLEET_TTL"))).get().getID();
    }

    private void start(String lock) throws Exception {
        client.getLeaseClient().keepAlive(lease, this);
        client.getKVClient().put(bytes(name), bytes("up"), PutOption.builder().withLeaseId(lease).build()).get();
        watch("/busy");
        watch("/quiet");
        if (!lock.equals("-")) {
            acquire(lock);
        }
        report("ready");
    }

    private void watch(String key) {
        CompletableFuture<Void> created = new CompletableFuture<>();
        client.getWatchClient().watch(bytes(key), WatchOption.builder().withCreateNotify(true).build(), response -> {
            created.complete(null);
            response.getEvents().forEach(event -> report("event " + event.getKeyValue().getModRevision()));
        }, error -> log(key, error));
        created.join();
    }

    private void acquire(String lock) {
        client.getLockClient().lock(bytes(lock), lease).whenComplete((response, error) -> onLockResult(lock, error));
    }

    private synchronized void onLockResult(String lock, Throwable error) {
        if (isLost) {
            return;
        }
        if (error == null) {
            report("locked");
            return;
        }
        log(lock, error);
        CompletableFuture.delayedExecutor(1, TimeUnit.SECONDS).execute(() -> acquire(lock));
    }

    @Override
    public void onNext(LeaseKeepAliveResponse response) {}

    @Override
    public void onError(Throwable error) {
        log("renewal", error);
        // After any other error, jetcd opens a new stream.
        if (error instanceof EtcdException cause && cause.getErrorCode() == ErrorCode.NOT_FOUND) {
            onCompleted();
        }
    }

    @Override
    public synchronized void onCompleted() {
        isLost = true;
        report("unlocked");
        report("lost");
    }

    private void report(String observation) {
        System.out.println(name + " " + observation);
    }

    private void log(String activity, Throwable error) {
        System.err.println(LocalTime.now() + " " + name + " " + activity + ": " + error.getMessage());
    }

    static ByteSequence bytes(String text) {
        return ByteSequence.from(text, StandardCharsets.UTF_8);
    }
}
