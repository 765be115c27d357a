import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.Watch;
import io.etcd.jetcd.common.exception.CompactedException;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.watch.WatchResponse;
import java.time.LocalTime;
import java.util.Arrays;
import java.util.Scanner;

/** Quiet watchers that use jetcd, and leave all recovery to it. See ../go/fleet/quiet.go for the protocol. */
public final class Watchers implements Watch.Listener {
    private final String service;

    public static void main(String[] arguments) {
        try (Scanner input = new Scanner(System.in)) {
            while (input.hasNextLine()) {
                String[] words = input.nextLine().split(" ");
                Client client = Instance.connect(words[0], words[1].split(","));
                for (String service : Arrays.copyOfRange(words, 2, words.length)) {
                    new Watchers(service).start(client);
                }
            }
        } catch (Exception error) {
            error.printStackTrace();
            System.exit(1);
        }
    }

    private Watchers(String service) {
        this.service = service;
    }

    private void start(Client client) throws Exception {
        ByteSequence prefix = Instance.bytes(service + "/");
        long revision = client.getKVClient().get(prefix, GetOption.builder().isPrefix(true).build()).get().getHeader().getRevision();
        WatchOption options = WatchOption.builder().isPrefix(true).withRevision(revision + 1).withCreateNotify(true).build();
        client.getWatchClient().watch(prefix, options, this);
    }

    @Override
    public void onNext(WatchResponse response) {
        report(response.getEvents().isEmpty() ? "ready" : "changed");
    }

    @Override
    public void onError(Throwable error) {
        System.err.println(LocalTime.now() + " " + service + ": " + error.getMessage());
        // After most other errors, jetcd opens a new stream.
        if (error instanceof CompactedException) {
            report("compacted");
        }
    }

    @Override
    public void onCompleted() {
        report("ended");
    }

    private void report(String observation) {
        System.out.println(service + " " + observation);
    }
}
