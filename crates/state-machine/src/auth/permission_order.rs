//! Order of the permissions in a role.
//!
//! etcd appends a new permission and sorts by key with Go's `sort.Sort`. That is not stable: among 13 to 49 permissions,
//! it can exchange some that begin with the same key. Their order matters, because a later grant replaces only the first
//! of them. So this module makes the same exchanges. Go uses a pattern-defeating quicksort (Orson Peters,
//! arXiv:2106.05123) since version 1.19.

use model::pb::authpb::Permission;

/// Longest list that Go sorts by insertion.
const INSERTION_MAX: usize = 12;
/// From this length on, Go moves a single misplaced item without disturbing the others.
const SHIFTING_MIN: usize = 50;

/// Adds a permission to a list that is sorted by key, where etcd would add it.
pub(crate) fn insert(permissions: &mut Vec<Permission>, new: Permission) {
    let behind_equals = permissions.partition_point(|held| held.key <= new.key);
    let len = permissions.len() + 1;
    if behind_equals == permissions.len() || !(INSERTION_MAX + 1..SHIFTING_MIN).contains(&len) {
        permissions.insert(behind_equals, new);
    } else {
        permissions.push(new);
        sort(permissions, 0, len);
    }
}

/// Sorts `start..end` like Go. Omits what Go does only for other input: no list here is descending, or so unbalanced
/// that Go would change to heapsort.
fn sort(list: &mut [Permission], mut start: usize, mut end: usize) {
    let (mut was_balanced, mut was_partitioned) = (true, true);
    loop {
        let len = end - start;
        if len <= INSERTION_MAX {
            // A stable sort: insertion sort has the same result.
            list[start..end].sort_by(|a, b| a.key.cmp(&b.key));
            return;
        }
        if !was_balanced {
            scatter(list, start, len);
        }
        let (pivot, in_order) = median(list, start, len);
        if was_balanced && was_partitioned && in_order && is_sorted(&list[start..end]) {
            return;
        }
        if start > 0 && list[start - 1].key >= list[pivot].key {
            start = skip_equal(list, start, end, pivot);
            continue;
        }
        let (middle, unchanged) = partition(list, start, end, pivot);
        was_partitioned = unchanged;
        let (left, right) = (middle - start, end - middle);
        was_balanced = left.min(right) >= len / 8;
        // The shorter part is sorted first.
        if left < right {
            sort(list, start, middle);
            start = middle + 1;
        } else {
            sort(list, middle + 1, end);
            end = middle;
        }
    }
}

fn is_sorted(list: &[Permission]) -> bool {
    list.is_sorted_by(|a, b| a.key <= b.key)
}

/// Returns the position of the median of three items, and whether the three are in order.
fn median(list: &[Permission], start: usize, len: usize) -> (usize, bool) {
    let [mut low, mut middle, mut high] = [1, 2, 3].map(|quarter| start + len / 4 * quarter);
    let mut in_order = true;
    let mut order = |a: &mut usize, b: &mut usize| {
        if list[*b].key < list[*a].key {
            std::mem::swap(a, b);
            in_order = false;
        }
    };
    order(&mut low, &mut middle);
    order(&mut middle, &mut high);
    order(&mut low, &mut middle);
    (middle, in_order)
}

/// Moves three items in the middle to pseudorandom positions, which depend only on the length.
fn scatter(list: &mut [Permission], start: usize, len: usize) {
    let mut random = len as u64;
    // The next power of two above the length.
    let mask = (1 << (usize::BITS - len.leading_zeros())) - 1;
    let middle = start + len / 4 * 2;
    for position in middle - 1..=middle + 1 {
        random ^= random << 13;
        random ^= random >> 7;
        random ^= random << 17;
        let other = random as usize & mask;
        list.swap(position, start + if other >= len { other - len } else { other });
    }
}

/// Moves items with smaller keys than the pivot before it, and the others behind it. Returns the pivot's new position,
/// and whether all others were already on their side.
fn partition(list: &mut [Permission], start: usize, end: usize, pivot: usize) -> (usize, bool) {
    list.swap(start, pivot);
    let (mut low, mut high) = (start + 1, end - 1);
    let mut unchanged = true;
    loop {
        while low <= high && list[low].key < list[start].key {
            low += 1;
        }
        while low <= high && list[high].key >= list[start].key {
            high -= 1;
        }
        if low > high {
            break;
        }
        list.swap(low, high);
        low += 1;
        high -= 1;
        unchanged = false;
    }
    list.swap(high, start);
    (high, unchanged)
}

/// Moves items with the key of the pivot to the start. Returns the position behind them. No item has a smaller key.
fn skip_equal(list: &mut [Permission], start: usize, end: usize, pivot: usize) -> usize {
    list.swap(start, pivot);
    let (mut low, mut high) = (start + 1, end - 1);
    loop {
        while low <= high && list[low].key <= list[start].key {
            low += 1;
        }
        while low <= high && list[high].key > list[start].key {
            high -= 1;
        }
        if low > high {
            return low;
        }
        list.swap(low, high);
        low += 1;
        high -= 1;
    }
}
