//! Even choice of brokers for partitions, as a flow of minimum cost. Pure.
//!
//! A unit of flow runs from a partition through its rack, its topic on a broker, and that broker. The cost of such an arc
//! is the square of its flow, so even flows are the cheapest. Single moves bring the flow close to the minimum. Cycles of
//! negative cost then find the chains of moves that remain. A flow without such a cycle is a minimum.

pub(super) type Cost = i128;

// Each weight exceeds all that the lower weights can add up to in one cycle.
const RACK_WEIGHT: Cost = 1 << 80;
const TOPIC_WEIGHT: Cost = 1 << 56;
const BROKER_WEIGHT: Cost = 1 << 32;
/// Cost of a broker that the partition does not have. Lower costs rank the brokers that it has.
pub(super) const MOVE_COST: Cost = 1 << 12;

/// The choice for one partition. Topics and brokers are numbered from 0.
#[derive(Debug, Default)]
pub(super) struct Demand {
    pub(super) topic: usize,
    pub(super) bytes: u64,
    /// brokers that stay in any case
    pub(super) fixed: Vec<usize>,
    pub(super) candidates: Vec<(usize, Cost)>,
    /// number of candidates to choose
    pub(super) count: usize,
}

struct Arc {
    from: usize,
    to: usize,
    flow: i32,
    capacity: i32,
    /// cost of the flow's square
    weight: Cost,
    /// cost of each unit
    price: Cost,
}

impl Arc {
    /// Cost of one more unit, or with a `step` of -1 of one less.
    fn cost(&self, step: i32) -> Cost {
        self.weight * Cost::from(2 * self.flow * step + 1) + self.price * Cost::from(step)
    }

    /// The nodes at which a `step` begins and ends.
    fn ends(&self, step: i32) -> (usize, usize) {
        match step {
            1 => (self.from, self.to),
            _ => (self.to, self.from),
        }
    }
}

/// The arcs from a partition through one candidate to the sink. The first is the candidate's own.
type Path = [usize; 4];

/// An arc, and the change of its flow.
type Step = (usize, i32);

struct Network {
    node_count: usize,
    arcs: Vec<Arc>,
}

impl Network {
    fn add_node(&mut self) -> usize {
        self.node_count += 1;
        self.node_count - 1
    }

    /// Adds an arc with a quadratic cost, and returns its index.
    fn add_arc(&mut self, from: usize, to: usize, weight: Cost) -> usize {
        self.arcs.push(Arc { from, to, flow: 0, capacity: i32::MAX, weight, price: 0 });
        self.arcs.len() - 1
    }

    /// Adds a node with an arc to `to`, and returns the arc.
    fn add_source(&mut self, to: usize, weight: Cost) -> usize {
        let from = self.add_node();
        self.add_arc(from, to, weight)
    }

    fn is_chosen(&self, path: &Path) -> bool {
        self.arcs[path[0]].flow > 0
    }

    fn cost(&self, path: &Path, step: i32) -> Cost {
        path.iter().map(|arc| self.arcs[*arc].cost(step)).sum()
    }

    fn push(&mut self, arcs: &[usize], step: i32) {
        for arc in arcs {
            self.arcs[*arc].flow += step;
        }
    }

    fn cheapest_unchosen(&self, paths: &[Path]) -> Option<(Cost, Path)> {
        let unchosen = paths.iter().filter(|path| !self.is_chosen(path));
        unchosen.map(|path| (self.cost(path, 1), *path)).min()
    }

    /// Returns the gain of a partition's best move, with the paths that it leaves and takes.
    fn best_move(&mut self, paths: &[Path]) -> Option<(Cost, Path, Path)> {
        let mut best = None;
        for old in paths {
            if !self.is_chosen(old) {
                continue;
            }
            self.push(old, -1);
            let saved = self.cost(old, 1);
            let replacement = self.cheapest_unchosen(paths);
            self.push(old, 1);
            best = best.max(replacement.map(|(cost, new)| (saved - cost, *old, new)));
        }
        best
    }

    /// Makes the moves with the largest gains first, and of similar ones those of earlier partitions.
    fn make_single_moves(&mut self, partitions: &[Vec<Path>]) {
        let mut min_gain = Cost::MAX;
        while min_gain > 0 {
            let mut best_left = 0;
            for paths in partitions {
                while let Some((gain, old, new)) = self.best_move(paths) {
                    if gain < min_gain {
                        best_left = best_left.max(gain);
                        break;
                    }
                    self.push(&old, -1);
                    self.push(&new, 1);
                }
            }
            min_gain = best_left - best_left / 4;
        }
    }

    /// Lowers the cost to its minimum: finds each cycle of negative cost (Bellman-Ford), and applies its moves.
    fn cancel_cycles(&mut self) {
        let mut distances: Vec<Cost> = vec![0; self.node_count];
        let mut parents: Vec<Option<Step>> = vec![None; self.node_count];
        while self.relax(&mut distances, &mut parents) {
            let steps = self.find_cycles(&parents);
            if !steps.is_empty() {
                parents.fill(None);
            }
            for (arc, step) in steps {
                self.arcs[arc].flow += step;
            }
        }
    }

    /// Returns whether a distance became shorter.
    fn relax(&self, distances: &mut [Cost], parents: &mut [Option<Step>]) -> bool {
        let mut has_changed = false;
        // Arcs near the sink are first in the list. In this order one pass follows a path from the sink and back.
        let backward = (0..self.arcs.len()).map(|index| (index, -1));
        let forward = (0..self.arcs.len()).rev().map(|index| (index, 1));
        for (index, step) in backward.chain(forward) {
            let arc = &self.arcs[index];
            if !(0..=arc.capacity).contains(&(arc.flow + step)) {
                continue;
            }
            let (from, to) = arc.ends(step);
            let distance = distances[from] + arc.cost(step);
            if distance < distances[to] {
                (distances[to], parents[to]) = (distance, Some((index, step)));
                has_changed = true;
            }
        }
        has_changed
    }

    /// Returns the steps of all cycles among the parents. The cycles share no node, and each has a negative cost.
    fn find_cycles(&self, parents: &[Option<Step>]) -> Vec<Step> {
        let parent_of = |node: usize| {
            let (arc, step) = parents[node]?;
            Some(self.arcs[arc].ends(step).0)
        };
        let mut steps = Vec::new();
        let mut reached_from = vec![None; self.node_count];
        for start in 0..self.node_count {
            let mut next = Some(start);
            while let Some(node) = next.filter(|node| reached_from[*node].is_none()) {
                reached_from[node] = Some(start);
                next = parent_of(node);
            }
            if let Some(first) = next.filter(|node| reached_from[*node] == Some(start)) {
                let rest = |node: &usize| parent_of(*node).filter(|parent| *parent != first);
                let cycle = std::iter::successors(Some(first), rest);
                steps.extend(cycle.filter_map(|node| parents[node]));
            }
        }
        steps
    }
}

/// Returns the chosen candidates of each demand. `racks` has the rack of each broker, numbered from 0.
///
/// The choice is the most even one over the racks of each partition, then over the brokers of each topic, and then over
/// all brokers. Of such choices it has the lowest sum of the candidates' costs.
pub(super) fn spread(demands: &[Demand], racks: &[usize]) -> Vec<Vec<usize>> {
    const SINK: usize = 0;

    let mut network = Network { node_count: 1, arcs: Vec::new() };
    let broker_arcs = racks.iter().map(|_| network.add_source(SINK, BROKER_WEIGHT));
    let broker_arcs: Vec<usize> = broker_arcs.collect();
    let topic_count = demands.iter().map(|one| one.topic + 1).max().unwrap_or(0);
    let mut topic_arcs = Vec::new();
    for arc in (0..topic_count).flat_map(|_| &broker_arcs) {
        topic_arcs.push(network.add_source(network.arcs[*arc].from, TOPIC_WEIGHT));
    }

    let mut order: Vec<usize> = (0..demands.len()).collect();
    order.sort_by_key(|index| demands[*index].bytes);
    let mut partitions: Vec<Vec<Path>> = Vec::new();
    for demand in order.iter().map(|index| &demands[*index]) {
        let topic_arc = |broker: usize| topic_arcs[demand.topic * racks.len() + broker];
        for broker in &demand.fixed {
            network.push(&[topic_arc(*broker), broker_arcs[*broker]], 1);
        }

        let partition = network.add_node();
        let mut rack_arcs = vec![None; racks.len()];
        let mut paths = Vec::new();
        for (broker, price) in demand.candidates.iter().copied() {
            let rack_arc = *rack_arcs[racks[broker]].get_or_insert_with(|| {
                let rack = network.add_node();
                let arc = network.add_arc(partition, rack, RACK_WEIGHT);
                for _ in demand.fixed.iter().filter(|other| racks[**other] == racks[broker]) {
                    network.push(&[arc], 1);
                }
                arc
            });

            let from = network.arcs[rack_arc].to;
            let to = network.arcs[topic_arc(broker)].from;
            let own = network.add_arc(from, to, 0);
            (network.arcs[own].capacity, network.arcs[own].price) = (1, price);
            paths.push([own, rack_arc, topic_arc(broker), broker_arcs[broker]]);
        }

        let mut present = paths.clone();
        present.retain(|path| network.arcs[path[0]].price < MOVE_COST);
        present.sort_by_key(|path| network.arcs[path[0]].price);
        for path in present.iter().take(demand.count) {
            network.push(path, 1);
        }
        partitions.push(paths);
    }

    for (index, paths) in order.iter().zip(&partitions) {
        let present = paths.iter().filter(|path| network.is_chosen(path)).count();
        for _ in present..demands[*index].count {
            if let Some((_, path)) = network.cheapest_unchosen(paths) {
                network.push(&path, 1);
            }
        }
    }

    network.make_single_moves(&partitions);
    network.cancel_cycles();
    let mut chosen = vec![Vec::new(); demands.len()];
    for (index, paths) in order.into_iter().zip(&partitions) {
        let candidates = demands[index].candidates.iter().zip(paths);
        let taken = candidates.filter(|(_, path)| network.is_chosen(path));
        chosen[index] = taken.map(|((broker, _), _)| *broker).collect();
    }
    chosen
}
