//! The backup's destination as the place for the marks of promotions.

use crate::{Destination, DestinationOpener, Key};
use futures::future::BoxFuture;
use startup::PromotionMarks;
use tokio::sync::Mutex;

/// The marks in a destination.
pub struct DestinationMarks {
    open: Option<DestinationOpener>,
    opened: Mutex<Option<Destination>>,
    key: Option<Key>,
}

impl DestinationMarks {
    /// Uses a destination that is opened on a blocking thread, at first and after each error.
    pub fn new(open: DestinationOpener, key: Option<Key>) -> DestinationMarks {
        DestinationMarks {
            open: Some(open),
            opened: Mutex::default(),
            key,
        }
    }

    /// Uses an opened destination.
    pub fn opened(destination: Destination, key: Option<Key>) -> DestinationMarks {
        DestinationMarks {
            open: None,
            opened: Mutex::new(Some(destination)),
            key,
        }
    }

    async fn destination(&self) -> Result<Destination, String> {
        let mut opened = self.opened.lock().await;
        if let (None, Some(open)) = (&*opened, self.open.clone()) {
            let result = tokio::task::spawn_blocking(move || open()).await;
            *opened = Some(
                result
                    .map_err(|error| error.to_string())?
                    .map_err(|error| error.to_string())?,
            );
        }
        opened
            .clone()
            .ok_or_else(|| "the destination is not open".to_owned())
    }

    async fn checked<T>(&self, result: crate::Result<T>) -> Result<T, String> {
        if result.is_err() && self.open.is_some() {
            *self.opened.lock().await = None;
        }
        result.map_err(|error| error.to_string())
    }
}

impl PromotionMarks for DestinationMarks {
    fn read(&self, founding: u128) -> BoxFuture<'_, Result<Option<Vec<u8>>, String>> {
        Box::pin(async move {
            let destination = self.destination().await?;
            self.checked(destination.promotion_mark(founding, self.key.as_ref()).await)
                .await
        })
    }

    fn write(&self, founding: u128, mark: Vec<u8>) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            let destination = self.destination().await?;
            self.checked(
                destination
                    .put_promotion_mark(founding, &mark, self.key.as_ref())
                    .await,
            )
            .await
        })
    }
}
