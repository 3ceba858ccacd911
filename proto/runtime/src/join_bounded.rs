//! Many small pieces of work at once, within one task. Knows nothing of what they do.

use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

/// Limit of the futures in progress at a time: each wake polls all of them.
const MAX_CONCURRENT: usize = 64;

/// The results, in the order of the work.
pub async fn join_bounded<F: Future>(work: Vec<F>) -> Vec<F::Output> {
    join_until(work, |_| false).await
}

/// Runs futures that may fail, with bounded concurrency. Ends with the first error, when what has
/// begun may still be done.
pub async fn try_join_bounded<T, E, F: Future<Output = Result<T, E>>>(
    work: Vec<F>,
) -> Result<Vec<T>, E> {
    let results = join_until(work, Result::is_err).await;
    results.into_iter().collect()
}

/// Results until one of them is the last: then only those that are there.
async fn join_until<F: Future>(
    work: Vec<F>,
    is_last: impl Fn(&F::Output) -> bool,
) -> Vec<F::Output> {
    let mut waiting = work.into_iter().enumerate();
    let mut under_way: Vec<(usize, Pin<Box<F>>)> = Vec::new();
    let mut results: Vec<Option<F::Output>> = Vec::new();
    poll_fn(|context| {
        loop {
            let room = MAX_CONCURRENT - under_way.len();
            under_way.extend(waiting.by_ref().take(room).map(|(at, one)| (at, Box::pin(one))));
            let before = under_way.len();
            let mut is_over = under_way.is_empty();
            under_way.retain_mut(|(at, one)| match one.as_mut().poll(context) {
                Poll::Pending => true,
                Poll::Ready(result) => {
                    is_over |= is_last(&result);
                    if results.len() <= *at {
                        results.resize_with(*at + 1, || None);
                    }
                    results[*at] = Some(result);
                    false
                }
            });
            if is_over {
                return Poll::Ready(());
            }

            if under_way.len() == before {
                return Poll::Pending;
            }
        }
    })
    .await;
    results.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use tokio::sync::Barrier;

    use super::*;

    #[tokio::test]
    async fn futures_run_concurrently_and_results_keep_their_order() {
        let all_are_there = Barrier::new(MAX_CONCURRENT);
        let work = (0..2 * MAX_CONCURRENT).map(|number| {
            let all_are_there = &all_are_there;
            async move {
                all_are_there.wait().await;
                number
            }
        });
        let results = join_bounded(work.collect()).await;
        assert_eq!(results, (0..2 * MAX_CONCURRENT).collect::<Vec<_>>());
        assert!(join_bounded(Vec::<std::future::Ready<u8>>::new()).await.is_empty());
    }

    #[tokio::test]
    async fn the_first_error_ends_it() {
        let begun = Cell::new(0);
        let work = (0..10 * MAX_CONCURRENT).map(|number| {
            let begun = &begun;
            async move {
                begun.set(begun.get() + 1);
                tokio::task::yield_now().await;
                if number == 3 { Err(number) } else { Ok(number) }
            }
        });
        assert_eq!(try_join_bounded(work.collect()).await, Err(3));
        assert_eq!(begun.get(), MAX_CONCURRENT);
    }
}
